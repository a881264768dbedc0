package gormstore_test

import (
	"context"
	"log"

	"gorm.io/gorm"

	consign "consign-outbox"
	"consign-outbox/gormstore"
)

type Sale struct{ ID, Amount int }

var (
	ctx  context.Context
	db   *gorm.DB
	sale Sale
)

func ExampleNew() {
	store, err := gormstore.New(db)
	if err != nil {
		log.Fatal(err)
	}
	err = db.Transaction(func(tx *gorm.DB) error {
		if err := tx.Create(&sale).Error; err != nil {
			return err
		}
		_, err := store.Emit(ctx, tx, consign.Event{Type: "Sold", Payload: sale})
		return err
	})
	if err != nil {
		log.Fatal(err)
	}
}
