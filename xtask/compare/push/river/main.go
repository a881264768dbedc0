// The River client of `cargo xtask compare`. Its worker posts the arguments of each job to the handler.
package main

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
)

// orderPaid has no fields, because the worker forwards the encoded arguments.
type orderPaid struct{}

func (orderPaid) Kind() string { return "OrderPaid" }

type pusher struct {
	river.WorkerDefaults[orderPaid]
	client *http.Client
	url    string
}

func (p *pusher) Work(ctx context.Context, job *river.Job[orderPaid]) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, p.url, bytes.NewReader(job.EncodedArgs))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	response, err := p.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusNoContent {
		return fmt.Errorf("the handler answered %s", response.Status)
	}
	return nil
}

func main() {
	database := flag.String("database", "", "the URL of the database")
	migrates := flag.Bool("migrate", false, "create River's tables, and exit")
	url := flag.String("push-to", "", "the URL of the handler")
	requests := flag.Int("requests", 0, "the number of concurrent requests")
	flag.Parse()

	ctx := context.Background()
	pool, err := pgxpool.New(ctx, *database)
	if err != nil {
		log.Fatal(err)
	}
	if *migrates {
		err = migrate(ctx, riverpgxv5.New(pool))
	} else {
		err = work(ctx, riverpgxv5.New(pool), *url, *requests)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func migrate(ctx context.Context, driver *riverpgxv5.Driver) error {
	migrator, err := rivermigrate.New(driver, nil)
	if err != nil {
		return err
	}
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	return err
}

// work runs until SIGTERM, and then completes the jobs that it has fetched.
func work(ctx context.Context, driver *riverpgxv5.Driver, url string, requests int) error {
	// Go keeps two idle connections by default, so most requests would have to connect first.
	transport := &http.Transport{MaxIdleConnsPerHost: requests}
	workers := river.NewWorkers()
	river.AddWorker(workers, &pusher{client: &http.Client{Transport: transport}, url: url})
	client, err := river.NewClient(driver, &river.Config{
		// The default of 100 ms would limit each worker to ten jobs a second.
		FetchCooldown: river.FetchCooldownMin,
		Logger:        slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		Queues:        map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: requests}},
		Workers:       workers,
	})
	if err != nil {
		return err
	}
	terminated := make(chan os.Signal, 1)
	signal.Notify(terminated, syscall.SIGTERM)
	if err := client.Start(ctx); err != nil {
		return err
	}
	<-terminated
	return client.Stop(ctx)
}
