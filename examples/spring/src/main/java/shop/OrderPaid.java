package shop;

public record OrderPaid(long id, long account, long amount) {}
