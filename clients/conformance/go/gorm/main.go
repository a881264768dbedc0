// The conformance program for GORM. Its argument is gorm, or gorm-prepared for PrepareStmt and TranslateError.
package main

import (
	"context"
	"os"
	"strings"

	"gorm.io/driver/mysql"
	"gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"conformance/program"
	consign "consign-outbox"
	"consign-outbox/gormstore"
)

func main() {
	program.Serve(onGORM(open(os.Getenv("DATABASE_URL"), os.Args[1] == "gorm-prepared")))
}

func open(url string, prepared bool) *gorm.DB {
	dialector := postgres.Open(url)
	if !strings.HasPrefix(url, "postgres:") {
		dialector = mysql.Open(url)
	}
	// GORM's logger writes to standard output, which carries the replies.
	config := gorm.Config{PrepareStmt: prepared, TranslateError: prepared, Logger: logger.Discard}
	return program.Must(gorm.Open(dialector, &config))
}

func onGORM(db *gorm.DB) program.Library[*gorm.DB] {
	return program.Library[*gorm.DB]{
		NewStore: func(opts ...consign.Option) *consign.Store[*gorm.DB] {
			return program.Must(gormstore.New(db, opts...))
		},
		Exec:   func(_ context.Context, tx *gorm.DB, query string) error { return tx.Exec(query).Error },
		Commit: func(_ context.Context, tx *gorm.DB) error { return tx.Commit().Error },
		Nest:   func(_ context.Context, tx *gorm.DB, work func(*gorm.DB) error) error { return tx.Transaction(work) },
	}
}
