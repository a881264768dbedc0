package main

import (
	"encoding/json"
	"errors"
	"fmt"
)

// errBadMessage marks a message that no retry can apply.
var errBadMessage = errors.New("bad message")

// OrderPaid is the payload of the event.
type OrderPaid struct {
	OrderID int64 `json:"orderId"`
	UserID  int64 `json:"userId"`
	Amount  int64 `json:"amount"`
}

func parseOrderPaid(payload []byte) (OrderPaid, error) {
	var event OrderPaid
	// The decoder's error is dropped because it can quote the payload, which does not belong in a log.
	if json.Unmarshal(payload, &event) != nil || min(event.OrderID, event.UserID, event.Amount) <= 0 {
		return event, fmt.Errorf("%w: orderId, userId and amount must be positive integers", errBadMessage)
	}
	return event, nil
}
