package shop;

/** The payload of the shop's event. */
record OrderPaid(long orderId, long userId, long amount) {
    OrderPaid {
        if (orderId <= 0 || userId <= 0 || amount <= 0) {
            throw new IllegalArgumentException("the order, the user and the amount must be positive");
        }
    }
}
