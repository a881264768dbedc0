package main

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"gorm.io/gorm"

	. "conformance/fixture"
	"conformance/program"
	consign "consign-outbox"
	"consign-outbox/gormstore"
)

var errFailed = errors.New("failed on request")

type note struct{ OrderID, Content string }

func (note) TableName() string { return "note" }

// withEachConfig runs the test without and with PrepareStmt and TranslateError.
func withEachConfig(t *testing.T, test func(*testing.T, *gorm.DB, *Fixture[*gorm.DB])) {
	for _, prepared := range []bool{false, true} {
		t.Run(fmt.Sprint("prepared=", prepared), func(t *testing.T) {
			db := open(URL, prepared)
			t.Cleanup(func() { _ = program.Must(db.DB()).Close() })
			test(t, db, New(t, onGORM(db)))
		})
	}
}

func TestEmitNeedsATransaction(t *testing.T) {
	withEachConfig(t, func(t *testing.T, db *gorm.DB, f *Fixture[*gorm.DB]) {
		emit := func(tx *gorm.DB) error {
			_, err := f.Store.Emit(t.Context(), tx, consign.Event{Type: f.ID, Payload: 1})
			return err
		}
		canceled, cancel := context.WithCancel(t.Context())
		cancel()

		Fails(t, emit(db), "not a transaction")
		Fails(t, emit(db.Session(&gorm.Session{PrepareStmt: true})), "not a transaction")
		Fails(t, db.Connection(emit), "not a transaction")
		Fails(t, emit(db.WithContext(canceled).Begin()), "context canceled")
		Fails(t, db.Session(&gorm.Session{DryRun: true}).Transaction(emit), "DryRun")
		Equal(t, f.Payloads(), "")
		Equal(t, db.Transaction(emit), nil)
		Equal(t, f.Payloads(), "1")
	})
}

func TestModelsAndNestedTransactionsCommitWithTheMarker(t *testing.T) {
	withEachConfig(t, func(t *testing.T, _ *gorm.DB, f *Fixture[*gorm.DB]) {
		handler := func(ending error) func(context.Context, *gorm.DB) error {
			return func(_ context.Context, tx *gorm.DB) error {
				Equal(t, tx.Create(&note{f.ID, "model"}).Error, nil)
				Equal(t, tx.Session(&gorm.Session{PrepareStmt: true}).Create(&note{f.ID, "prepared"}).Error, nil)
				Equal(t, tx.Transaction(func(tx *gorm.DB) error { return tx.Create(&note{f.ID, "saved"}).Error }), nil)
				Fails(t, tx.Transaction(func(tx *gorm.DB) error {
					return errors.Join(tx.Create(&note{f.ID, "undone"}).Error, errFailed)
				}), "failed on request")
				return ending
			}
		}

		Equal(t, f.Handle(handler(errFailed)).Err, errFailed)
		Equal(t, f.Notes(), "")
		Equal(t, f.Handle(handler(nil)).Outcome, consign.Applied)
		Equal(t, f.Handle(handler(nil)).Outcome, consign.Duplicate)
		Equal(t, f.Notes(), "model prepared saved")
		Equal(t, f.Warnings("did not use its transaction"), 0)
	})
}

func TestBeginAndCommitInAHandlerCommitNothing(t *testing.T) {
	withEachConfig(t, func(t *testing.T, _ *gorm.DB, f *Fixture[*gorm.DB]) {
		// In a transaction, GORM's Begin sets an error, but its result would still commit the outer transaction.
		result := f.Handle(func(_ context.Context, tx *gorm.DB) error {
			tx.Create(&note{f.ID, "first"})
			tx.Begin().Commit()
			Fails(t, tx.Raw("SELECT 1").Row().Scan(new(int)), "context canceled")
			return nil
		})

		Fails(t, result.Err, "COMMIT is refused")
		Equal(t, f.Notes(), "")
	})
}

func TestHandlerThatWritesThroughTheRootIsReported(t *testing.T) {
	withEachConfig(t, func(t *testing.T, db *gorm.DB, f *Fixture[*gorm.DB]) {
		f.Handle(func(context.Context, *gorm.DB) error { return db.Create(&note{f.ID, "outside"}).Error })

		Equal(t, f.Warnings("did not use its transaction"), 1)
	})
}

type sqliteDialector struct{ gorm.Dialector }

func (sqliteDialector) Name() string { return "sqlite" }

func TestStoreRefusesATransactionAndOtherDialects(t *testing.T) {
	withEachConfig(t, func(t *testing.T, db *gorm.DB, _ *Fixture[*gorm.DB]) {
		create := func(db *gorm.DB) error { _, err := gormstore.New(db); return err }
		other := db.Session(&gorm.Session{})
		other.Dialector = sqliteDialector{db.Dialector}

		Fails(t, db.Transaction(create), "not a transaction")
		Fails(t, create(other), `"sqlite" is not supported`)
	})
}
