package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"database/sql"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	. "conformance/fixture"
	"conformance/program"
	consign "consign-outbox"
)

// cancelingDriver cancels the request after the marker's INSERT, when the session still has the short timeout.
type cancelingDriver struct {
	ownDriver
	cancel context.CancelFunc
}

func (d *cancelingDriver) Exec(ctx context.Context, tx *sql.Tx, query string, args ...any) error {
	err := d.ownDriver.Exec(ctx, tx, query, args...)
	if strings.HasPrefix(query, "INSERT") {
		d.cancel()
		// The rollback that must not happen yet would come from another goroutine.
		time.Sleep(100 * time.Millisecond)
	}
	return err
}

func TestCanceledPushRestoresTheLockTimeout(t *testing.T) {
	if IsPostgres {
		t.Skip("PostgreSQL's limit ends with the transaction")
	}
	f, own := newOwn(t)
	own.db.SetMaxOpenConns(1)
	program.Must(own.db.Exec("SET SESSION innodb_lock_wait_timeout = 777"))

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	f.Store = consign.NewDriverStore(&cancelingDriver{*own, cancel}, consign.MySQL)
	inbox := f.Inbox(func(context.Context, *sql.Tx) error { return nil })

	Equal(t, push(ctx, inbox), http.StatusInternalServerError)

	var timeout int
	Equal(t, ctx.Err(), context.Canceled)
	Equal(t, own.db.QueryRow("SELECT @@innodb_lock_wait_timeout").Scan(&timeout), nil)
	Equal(t, timeout, 777)
}

func TestCanceledPushFreesTheConnectionOfAStuckHandler(t *testing.T) {
	f, own := newOwn(t)
	own.db.SetMaxOpenConns(1)
	deadline, stop := context.WithTimeout(t.Context(), time.Minute)
	defer stop()

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var isFree bool
	inbox := f.Inbox(func(context.Context, *sql.Tx) error {
		cancel()
		isFree = own.db.PingContext(deadline) == nil
		return nil
	})

	Equal(t, push(ctx, inbox), http.StatusInternalServerError)
	Equal(t, isFree, true)
}

// push returns the status of a signed request.
func push(ctx context.Context, inbox *consign.Inbox[*sql.Tx]) int {
	key, timestamp := make([]byte, 32), fmt.Sprint(time.Now().Unix())
	sign := func(content string) string {
		mac := hmac.New(sha256.New, key)
		mac.Write([]byte(content))
		return "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}

	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", strings.NewReader("{}"))
	request.Header.Set("Consign-Event-Type", "Sold")
	request.Header.Set("webhook-id", "id")
	request.Header.Set("webhook-timestamp", timestamp)
	request.Header.Set("webhook-signature", sign("id."+timestamp+".{}"))
	request.Header.Set("Consign-Signature", sign("consign\nid\n"+timestamp+"\nSold\n"))

	response := httptest.NewRecorder()
	program.Must(inbox.HTTPHandler("whsec_"+base64.StdEncoding.EncodeToString(key))).ServeHTTP(response, request)
	return response.Code
}
