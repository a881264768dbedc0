// An idempotent API handler (docs/guides/idempotent-apis.md). Arguments: host, port, database, user. Password: $MYSQL_PWD.
// Reads one request per input line: caller, key, method, target, content type and body, separated by tabs.
package main

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"regexp"
	"sort"
	"strconv"
	"strings"

	"github.com/go-sql-driver/mysql"
)

func stored(caller string) []byte {
	if len(caller) <= 64 {
		return []byte(caller)
	}
	sum := sha256.Sum256([]byte(caller))
	return append([]byte{0xff}, sum[:]...)
}

func once(db *sql.DB, caller, token string, fingerprint []byte) (string, error) {
	tx, err := db.Begin()
	if err != nil {
		return "", err
	}
	defer tx.Rollback()
	_, err = tx.Exec("INSERT INTO consign_idempotency (caller, token, fingerprint) VALUES (?, ?, ?)", stored(caller), token, fingerprint)
	var refusal *mysql.MySQLError
	if errors.As(err, &refusal) && (refusal.Number == 1062 || refusal.Number == 1205 || refusal.Number == 1213) {
		tx.Rollback()
		return earlier(db, caller, token, fingerprint)
	} else if err != nil {
		return "", err
	}
	order, err := tx.Exec("INSERT INTO api_order (caller) VALUES (?)", caller)
	if err != nil {
		return "", err
	}
	id, _ := order.LastInsertId()
	body := fmt.Sprintf(`{"id":%d}`, id)
	_, err = tx.Exec("UPDATE consign_idempotency SET status = ?, headers = ?, body = ? WHERE caller = ? AND token = ?",
		201, "content-type: application/json\n", body, stored(caller), token)
	if err != nil {
		return "", err
	}
	return "201 " + body, tx.Commit()
}

func earlier(db *sql.DB, caller, token string, fingerprint []byte) (string, error) {
	var first, body []byte
	var status sql.NullInt32
	row := db.QueryRow("SELECT fingerprint, status, body FROM consign_idempotency WHERE caller = ? AND token = ?", stored(caller), token)
	switch err := row.Scan(&first, &status, &body); {
	case errors.Is(err, sql.ErrNoRows):
		return "409", nil
	case err != nil:
		return "", err
	case !bytes.Equal(first, fingerprint):
		return "422", nil
	case !status.Valid:
		return "410", nil
	}
	return fmt.Sprintf("%d %s replayed", status.Int32, body), nil
}

var (
	escaped     = regexp.MustCompile(`["\\\x00-\x1f]`)
	numberParts = regexp.MustCompile(`^(-?)(\d+)\.?(\d*)[eE]?(.*)$`)
	jsonType    = regexp.MustCompile(`(?i)^(application/|[^;]*\+)json *(;|$)`)
)

func canonical(value any) string {
	var items []string
	switch value := value.(type) {
	case map[string]any:
		for key := range value {
			items = append(items, key)
		}
		sort.Strings(items)
		for index, key := range items {
			items[index] = canonical(key) + ":" + canonical(value[key])
		}
		return "{" + strings.Join(items, ",") + "}"
	case []any:
		for _, item := range value {
			items = append(items, canonical(item))
		}
		return "[" + strings.Join(items, ",") + "]"
	case string:
		return `"` + escaped.ReplaceAllStringFunc(value, func(it string) string {
			if it < " " {
				return fmt.Sprintf(`\u%04x`, it[0])
			}
			return `\` + it
		}) + `"`
	case json.Number:
		return number(numberParts.FindStringSubmatch(string(value)))
	case bool:
		return strconv.FormatBool(value)
	}
	return "null"
}

func number(parts []string) string {
	sign, all := parts[1], parts[2]+parts[3]
	power, _ := strconv.Atoi(parts[4])
	digits, exponent := strings.Trim(all, "0"), power+len(parts[2])-len(strings.TrimRight(all, "0"))
	switch room := 1000 - len(digits); {
	case digits == "":
		return "0"
	case exponent > room || exponent < -room:
		return fmt.Sprintf("%s%se%d", sign, digits, exponent)
	case exponent >= 0:
		return sign + digits + strings.Repeat("0", exponent)
	}
	digits = fmt.Sprintf("%0*s", 1-exponent, digits)
	return sign + digits[:len(digits)+exponent] + "." + digits[len(digits)+exponent:]
}

func fingerprint(method, target, contentType, body string) []byte {
	var value any
	decoder := json.NewDecoder(strings.NewReader(body))
	decoder.UseNumber()
	if jsonType.MatchString(contentType) && json.Valid([]byte(body)) && decoder.Decode(&value) == nil {
		body = canonical(value)
	}
	sum := sha256.Sum256([]byte(method + "\n" + target + "\n" + body))
	return sum[:]
}

func main() {
	at := fmt.Sprintf("%s:%s@tcp(%s:%s)/%s", os.Args[4], os.Getenv("MYSQL_PWD"), os.Args[1], os.Args[2], os.Args[3])
	db, err := sql.Open("mysql", at+"?wait_timeout=60&innodb_lock_wait_timeout=5")
	if err != nil {
		log.Fatal(err)
	}
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		request := strings.Split(lines.Text(), "\t")
		answer, err := once(db, request[0], request[1], fingerprint(request[2], request[3], request[4], request[5]))
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(answer)
	}
}
