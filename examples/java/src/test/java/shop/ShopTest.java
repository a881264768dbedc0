package shop;

import static consign.outbox.Testing.assertEmitted;
import static consign.outbox.Testing.deliver;
import static org.junit.jupiter.api.Assertions.assertEquals;

import consign.outbox.Inbox;
import consign.outbox.SpringStore;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.transaction.annotation.Transactional;

@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.NONE)
@Transactional // rolls back after each test
class ShopTest {
    private static final OrderPaid PAID = new OrderPaid(900, 900, 100);

    @Autowired Shop shop;
    @Autowired SpringStore store;
    @Autowired Inbox inbox;
    @Autowired JdbcClient jdbc;

    @Test
    void payingEmitsAnEvent() throws Exception {
        shop.pay(PAID);

        assertEmitted(store, store.connection(), "OrderPaid", PAID);
    }

    @Test
    void orderEarnsPointsOnce() throws Exception {
        jdbc.sql("INSERT INTO account (user_id) VALUES (900)").update();

        deliver(inbox, store.connection(), "OrderPaid", PAID);

        assertEquals(100L, jdbc.sql("SELECT points FROM account WHERE user_id = 900").query().singleValue());
    }
}
