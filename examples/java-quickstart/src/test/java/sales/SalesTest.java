package sales;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Collections;
import java.util.Random;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;

@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.DEFINED_PORT)
class SalesTest {
    @Test // not @Transactional, because consign sees only committed events
    void committedSaleIsBilled(@Autowired Sales.Api api) throws Exception {
        var sale = new Sales.Sale(new Random().nextInt(Integer.MAX_VALUE), 250);
        api.sell(sale);

        Process consign = new ProcessBuilder("consign", "run", "--until-idle", "--timeout", "30s")
            .redirectErrorStream(true).start();
        consign.getInputStream().transferTo(System.out);

        assertEquals(0, consign.waitFor());
        assertEquals(1, Collections.frequency(api.invoices(), sale));
    }
}
