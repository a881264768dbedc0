package conformance;

import com.fasterxml.jackson.databind.ObjectMapper;
import consign.outbox.Jackson2Codec;
import consign.outbox.Jackson3Codec;
import java.util.List;
import tools.jackson.databind.json.JsonMapper;

/** A class of its own, because the variant on plain JDBC runs without Jackson 2. */
final class Trees {
    private Trees() {}

    /** Writes a tree of each Jackson with the codec of the other. */
    static List<String> writeCrosswise() {
        var two = new ObjectMapper();
        var three = JsonMapper.shared();
        return List.of(new Jackson3Codec(three).write(two.createObjectNode().put("a", 2)),
            new Jackson2Codec(two).write(three.createObjectNode().put("a", 3)));
    }
}
