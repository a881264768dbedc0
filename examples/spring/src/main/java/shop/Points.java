package shop;

import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.Transactional;

/** The business code, which writes through JPA and MyBatis and does not know consign. */
@Service
public class Points {
    private final Accounts accounts;
    private final Awards awards;

    Points(Accounts accounts, Awards awards) {
        this.accounts = accounts;
        this.awards = awards;
    }

    @Transactional
    public void award(OrderPaid order) {
        awards.save(new Award(order.id()));
        if (accounts.addPoints(order) == 0) {
            throw new IllegalStateException("there is no account " + order.account());
        }
    }
}
