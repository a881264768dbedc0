package consign

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// These keep a statement below each driver's limit on parameters, and below MySQL's max_allowed_packet.
const (
	maxStatementRows  = 1000
	maxStatementBytes = 1 << 20
)

// postgresList inserts any number of rows with one text, because pgx keeps each text prepared, and only its own
// interface can turn that off. The first array gets the types of the table's columns. The second has the values
// that need an expression: a JSON document travels as a string, so that it keeps its text.
const postgresList = `INSERT INTO @outbox_event (%s) SELECT %s FROM ROWS FROM (
	json_populate_recordset(CAST(NULL AS @outbox_event), CAST(? AS JSON)),
	json_to_recordset(CAST(? AS JSON)) AS (raw_payload TEXT, raw_headers TEXT, raw_available_at BIGINT)
) WITH ORDINALITY ORDER BY ordinality`

var postgresListExpressions = map[string]string{
	"payload":      "CAST(raw_payload AS JSON)",
	"headers":      "CAST(raw_headers AS JSON)",
	"available_at": "statement_timestamp() + COALESCE(raw_available_at, 0) * INTERVAL '1 microsecond'",
}

func (s *Store[Tx]) insertRows(ctx context.Context, tx Tx, rows []row) error {
	start, size := 0, 0
	for i, row := range rows {
		size += row.jsonBytes
		if end := i + 1; end == len(rows) || end-start == maxStatementRows || size >= maxStatementBytes {
			if err := s.insertBatch(ctx, tx, rows[start:end]); err != nil {
				return fmt.Errorf("consign: cannot write the event: %w", err)
			}
			start, size = end, 0
		}
	}
	return nil
}

func (s *Store[Tx]) insertBatch(ctx context.Context, tx Tx, rows []row) error {
	// On MySQL, database/sql closes each statement after its run.
	if s.dialect != Postgres || len(rows) == 1 {
		insert, values := insertOf(rows)
		return s.driver.Exec(ctx, tx, s.render(insert), values...)
	}

	insert, values, err := postgresListOf(rows)
	if err != nil {
		return err
	}
	return s.driver.Exec(ctx, tx, s.render(insert), values...)
}

// columnsOf returns the columns that any of the rows has, in an order that does not depend on the rows.
func columnsOf(rows []row) []string {
	var columns []string
	for _, row := range rows {
		for _, column := range row.columns {
			if !slices.Contains(columns, column) {
				columns = append(columns, column)
			}
		}
	}
	slices.Sort(columns)
	return columns
}

// insertOf returns a statement that lists the rows, and its values.
func insertOf(rows []row) (string, []any) {
	columns := columnsOf(rows)

	var values []any
	tuples, expressions := make([]string, len(rows)), make([]string, len(columns))
	for i, row := range rows {
		for j, column := range columns {
			expressions[j] = "DEFAULT"
			if own := slices.Index(row.columns, column); own >= 0 {
				expressions[j] = row.expressions[own]
				values = append(values, row.values[own])
			}
		}
		tuples[i] = "(" + strings.Join(expressions, ", ") + ")"
	}
	return "INSERT INTO @outbox_event (" + strings.Join(columns, ", ") + ") VALUES " + strings.Join(tuples, ", "), values
}

// postgresListOf returns [postgresList] for the rows' columns, and its two arrays.
func postgresListOf(rows []row) (string, []any, error) {
	columns := columnsOf(rows)
	expressions := slices.Clone(columns)
	for i, column := range columns {
		if expression, ok := postgresListExpressions[column]; ok {
			expressions[i] = expression
		}
	}
	insert := fmt.Sprintf(postgresList, strings.Join(columns, ", "), strings.Join(expressions, ", "))

	typed, raw := make([]map[string]any, len(rows)), make([]map[string]any, len(rows))
	for i, row := range rows {
		typed[i], raw[i] = map[string]any{}, map[string]any{}
		for j, column := range row.columns {
			if _, ok := postgresListExpressions[column]; ok {
				raw[i]["raw_"+column] = row.values[j]
			} else {
				typed[i][column] = row.values[j]
			}
		}
	}

	typedJSON, err := json.Marshal(typed)
	if err != nil {
		return "", nil, err
	}
	rawJSON, err := json.Marshal(raw)
	return insert, []any{string(typedJSON), string(rawJSON)}, err
}
