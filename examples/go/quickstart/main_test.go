package main

import (
	"database/sql"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	consign "consign-outbox"
)

func TestCommittedSaleIsBilled(t *testing.T) {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		t.Fatal(err)
	}
	store := consign.NewStore(db, consign.Postgres, consign.WithSchema("consign"))
	go func() { log.Print(serve(store)) }()
	sale := Sale{ID: int(rand.Int32()), Amount: 250}
	if err := sell(t.Context(), store, sale); err != nil {
		t.Fatal(err)
	}

	output, err := exec.Command("consign", "run", "--until-idle", "--timeout", "30s").CombinedOutput()
	if err != nil {
		t.Fatalf("consign: %v\n%s", err, output)
	}

	var billed int
	err = db.QueryRow("SELECT SUM(amount) FROM invoice WHERE sale_id = $1", sale.ID).Scan(&billed)
	if err != nil || billed != 250 {
		t.Fatalf("billed %d, want 250 (error: %v)", billed, err)
	}
}
