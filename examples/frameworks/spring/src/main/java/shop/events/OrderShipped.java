package shop.events;

public record OrderShipped(long orderId, String customer) {}
