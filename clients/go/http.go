package consign

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	minSecretBytes = 24
	maxClockSkew   = 5 * time.Minute
)

var errOldSender = errors.New("the request has no Consign-Signature: upgrade consign to the version of this package")

// HTTPHandler returns the endpoint for the messages that consign pushes. It verifies their Standard Webhooks
// signature with secret, which starts with "whsec_".
func (in *Inbox[Tx]) HTTPHandler(secret string) (http.Handler, error) {
	encoded, ok := strings.CutPrefix(strings.TrimSpace(secret), "whsec_")
	key, err := base64.StdEncoding.DecodeString(encoded)
	if !ok || err != nil || len(key) < minSecretBytes {
		return nil, fmt.Errorf("consign: the secret must be whsec_ and at least %d bytes in base64", minSecretBytes)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			http.Error(w, "use POST", http.StatusMethodNotAllowed)
			return
		}
		body, err := io.ReadAll(io.LimitReader(r.Body, maxPayloadBytes+1))
		if len(body) > maxPayloadBytes {
			http.Error(w, "the body is larger than 1 MiB", http.StatusRequestEntityTooLarge)
			return
		} else if err != nil {
			http.Error(w, "cannot read the body", http.StatusRequestTimeout)
			return
		} else if err := verify(key, r.Header, body); err != nil {
			if errors.Is(err, errOldSender) {
				in.warn(r.Context(), "refused a push", "err", err)
			}
			http.Error(w, err.Error(), http.StatusUnauthorized)
			return
		}
		eventType, _ := url.PathUnescape(r.Header.Get("Consign-Event-Type")) // no handler has the empty type
		// Idempotency-Key has the same value as webhook-id, but the signature does not cover it.
		message := Message{r.Header.Get("webhook-id"), eventType, body}
		result := in.receive(r.Context(), message, pushedHeaders(r.Header), true)
		answer(w, result)
	}), nil
}

// answer writes the response to a push. Consign-Result decides whether consign counts the attempt, and
// Consign-Key lets it find the marker.
func answer(w http.ResponseWriter, result Result) {
	if result.key != "" {
		w.Header().Set("Consign-Key", url.PathEscape(result.key))
	}
	if result.Action() == Ack {
		kind := string(result.Outcome)
		if result.key == "" {
			kind = "skipped"
		}
		w.Header().Set("Consign-Result", kind)
		w.WriteHeader(http.StatusNoContent)
		return
	}

	status, kind := http.StatusInternalServerError, "error"
	var later *RetryLaterError
	switch {
	case result.Action() == Reject:
		status, kind = http.StatusUnprocessableEntity, "rejected"
	case errors.As(result.Err, &later):
		kind = "later"
	case errors.Is(result.Err, errMarkerLocked):
		kind = "busy"
	case result.databaseFailing:
		kind = "unavailable"
	}

	w.Header().Set("Consign-Result", kind)
	if kind == "later" || kind == "busy" {
		w.Header().Set("Retry-After", fmt.Sprintf("%.0f", math.Ceil(result.RetryAfter.Seconds())))
	}
	http.Error(w, result.Reason, status)
}

// pushedHeaders returns the event's own headers, which consign sends as a JSON object.
func pushedHeaders(request http.Header) map[string]string {
	var event map[string]any
	_ = json.Unmarshal([]byte(request.Get("Consign-Headers")), &event) // most events have none
	headers := make(map[string]string, len(event))
	for name, value := range event {
		if text, ok := value.(string); ok {
			headers[strings.ToLower(name)] = text
		}
	}
	return headers
}

// verify checks the Standard Webhooks signature, which covers only the id, the time and the body, and
// Consign-Signature, which covers the type and the headers.
func verify(key []byte, header http.Header, body []byte) error {
	id, timestamp := header.Get("webhook-id"), header.Get("webhook-timestamp")
	if id == "" || !isSigned(key, header.Get("webhook-signature"), id+"."+timestamp+".", body) {
		return errors.New("the signature is missing or wrong")
	}

	if header.Get("Consign-Signature") == "" {
		return errOldSender
	}
	covered := []string{"consign", id, timestamp, header.Get("Consign-Event-Type"), header.Get("Consign-Headers")}
	if !isSigned(key, header.Get("Consign-Signature"), strings.Join(covered, "\n"), nil) {
		return errors.New("the signature of the type and the headers is wrong")
	}

	seconds, err := strconv.ParseInt(timestamp, 10, 64)
	if err != nil || time.Since(time.Unix(seconds, 0)).Abs() > maxClockSkew {
		return errors.New("the timestamp is more than five minutes off")
	}
	return nil
}

func isSigned(key []byte, signatures, text string, body []byte) bool {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	mac.Write(body)
	expected := []byte("v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	matches := func(signature string) bool { return hmac.Equal([]byte(signature), expected) }
	return slices.ContainsFunc(strings.Fields(signatures), matches)
}
