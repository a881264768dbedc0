// The shop in Go: a producer, a consumer and a receiver of pushed messages. See docs/guides/go.md.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"strconv"
)

func main() {
	if err := run(context.Background(), os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, args []string) error {
	db, err := openDB(os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()

	switch {
	case len(args) == 4 && args[0] == "produce":
		var numbers [3]int64
		for i, arg := range args[1:] {
			if numbers[i], err = strconv.ParseInt(arg, 10, 64); err != nil || numbers[i] <= 0 {
				return fmt.Errorf("%q is not a positive integer", arg)
			}
		}
		return produce(ctx, db, OrderPaid{OrderID: numbers[0], UserID: numbers[1], Amount: numbers[2]})
	case len(args) == 1 && args[0] == "consume":
		return consume(ctx, db, os.Getenv("AMQP_URL"), cmp.Or(os.Getenv("QUEUE"), "shop-points"))
	case len(args) == 1 && args[0] == "receive":
		return receive(db, "127.0.0.1:"+cmp.Or(os.Getenv("PORT"), "8080"), os.Getenv("WEBHOOK_SECRET"))
	}
	return errors.New("usage: shop produce ORDER USER AMOUNT | shop consume | shop receive")
}
