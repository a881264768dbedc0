package shop;

import org.springframework.data.domain.Persistable;

/** A JPA entity. orm.xml maps it, because the annotations have another package in Spring Boot 2. */
public class Award implements Persistable<Long> {
    private Long id;

    protected Award() {}

    public Award(long orderId) {
        id = orderId;
    }

    @Override
    public Long getId() {
        return id;
    }

    @Override
    public boolean isNew() {
        return true;
    }
}
