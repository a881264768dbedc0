package points;

record OrderPaid(long orderId, long userId, long amount) {}
