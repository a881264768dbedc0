package shop.events;

public record OrderPaid(long orderId, String customer) {}
