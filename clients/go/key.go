package consign

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

const (
	maxKeyCharacters = 128
	maxDepth         = 128
	maxDigits        = 1000
)

// Key gives each message a business key and a fingerprint, as consign's own consumers compute them. A name is
// a top-level field of the payload, a name in Bind, event_id or event_type.
type Key struct {
	// Template is the business key, such as "order:{orderId}:paid". The default is "{event_id}".
	Template string
	// Fingerprint has the names whose values a duplicate must share. Nil compares the whole payload, and an
	// empty slice compares nothing.
	Fingerprint []string
	// Bind has JSON pointers for other names, such as "user_id": "/user/id".
	Bind map[string]string
}

var (
	keyTemplate = regexp.MustCompile(`^[^{}]*\{[A-Za-z_]\w*\}([^{}]+\{[A-Za-z_]\w*\})*[^{}]*$`)
	jsonPointer = regexp.MustCompile(`^(/([^/~]|~[01])*)*$`)
)

func (k Key) validate() error {
	if k.Template != "" && !keyTemplate.MatchString(k.Template) {
		return fmt.Errorf("invalid key %q: use at least one {name}, and text between any two", k.Template)
	}
	if slices.Contains(k.Fingerprint, "event_id") {
		return errors.New("invalid fingerprint: pass a list of payload fields, without event_id")
	}
	for name, pointer := range k.Bind {
		if !jsonPointer.MatchString(pointer) {
			return fmt.Errorf("invalid binding %q: write a JSON pointer, such as /order/id", name)
		}
	}
	return nil
}

// collidesWith reports whether messages of two event types get the same key from equal values, under whatever names.
func (k Key) collidesWith(other Key) bool {
	return !k.namesEvent() && !other.namesEvent() &&
		keyName.ReplaceAllString(k.Template, "{}") == keyName.ReplaceAllString(other.Template, "{}")
}

var keyName = regexp.MustCompile(`\{\w+\}`)

func (k Key) namesEvent() bool {
	return k.Template == "" || strings.Contains(k.Template, "{event_id}") || strings.Contains(k.Template, "{event_type}")
}

// identity is what a marker stores about a message.
type identity struct {
	key string
	// fingerprint is empty if nothing is compared.
	fingerprint string
	// typed is a hash of the payload and the type, if the key has the event's id, which two producers can share.
	typed string
	// lacksNames means that the fingerprint lists payload fields, and that the payload has none of them.
	lacksNames bool
}

func (k Key) identify(message Message) (id identity, err error) {
	payload, content, err := parse(message.Body)
	if err != nil {
		return id, err
	}
	lookUp := func(name string) (any, bool) {
		if text, ok := map[string]string{"event_id": message.ID, "event_type": message.Type}[name]; ok {
			return text, true
		}
		if pointer, ok := k.Bind[name]; ok {
			return find(payload, pointer)
		}
		return find(payload, "/"+name)
	}
	value := func(name string) any {
		value, _ := lookUp(name)
		return value
	}
	template := cmp.Or(k.Template, "{event_id}")
	if id.key, err = renderKey(template, value); err != nil {
		return id, err
	}
	if k.Fingerprint != nil {
		if len(k.Fingerprint) == 0 {
			return id, nil
		}
		fields, listed, present := map[string]any{}, false, false
		for _, name := range k.Fingerprint {
			value, found := lookUp(name)
			fields[name] = value
			if name != "event_type" {
				listed, present = true, present || found
			}
		}
		id.lacksNames = listed && !present
		content, err = appendCanonical(nil, fields, -1)
	}
	id.fingerprint = digest(content)
	if k.Fingerprint == nil && strings.Contains(template, "{event_id}") {
		// These are the first digits of the default fingerprint of consign's own consumers.
		id.typed = digest([]byte("fingerprint=" + id.fingerprint + message.Type))[len(otherKind):][:typedDigits]
	}
	return id, err
}

// parse returns the value of a JSON text, and its canonical form.
func parse(body []byte) (value any, canonical []byte, err error) {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	if !utf8.Valid(body) || !json.Valid(body) || decoder.Decode(&value) != nil || hasLoneSurrogate(body) {
		return nil, nil, Rejectf("the payload is not valid JSON in UTF-8")
	}
	canonical, err = appendCanonical(nil, value, 0)
	return value, canonical, err
}

// hasLoneSurrogate reports whether valid JSON has half of a surrogate pair, which encoding/json silently replaces.
func hasLoneSurrogate(text []byte) bool {
	for {
		start := bytes.IndexByte(text, '\\')
		if start < 0 {
			return false
		}
		text = text[start:]

		first := escapedUnit(text)
		switch {
		case !utf16.IsSurrogate(first):
			text = text[2:] // the second byte can be a backslash too
		case utf16.DecodeRune(first, escapedUnit(text[6:])) == utf8.RuneError:
			return true
		default:
			text = text[12:]
		}
	}
}

// escapedUnit returns the number of the escape \uXXXX at the start of the text, or 0.
func escapedUnit(text []byte) rune {
	if !bytes.HasPrefix(text, []byte(`\u`)) {
		return 0
	}
	unit, _ := strconv.ParseUint(string(text[2:6]), 16, 16)
	return rune(unit)
}

const (
	contentDigits = 48
	outboxDigits  = 15
	typedDigits   = 15
	// Starts the default fingerprint of consign's own consumers, which also covers the type.
	otherKind = "content:"
)

var storedTyped = regexp.MustCompile(fmt.Sprintf(`(?:^%s|#)(.{%d})`, otherKind, typedDigits))

// toStore ends the fingerprint with a hash of the outbox's name, because two tenants can have the same key. The
// column has room for the hash of either the outbox or the type.
func (id identity) toStore(outbox string) string {
	switch {
	case outbox != "":
		return contentPart(id.fingerprint) + "@" + digest([]byte(outbox))[:outboxDigits]
	case id.typed != "":
		return contentPart(id.fingerprint) + "#" + id.typed
	}
	return id.fingerprint
}

// isSameOperation compares each of the type, the content and the outbox that both sides know.
func (id identity) isSameOperation(stored string) bool {
	if found := storedTyped.FindStringSubmatch(stored); id.typed != "" && found != nil && found[1] != id.typed {
		return false
	}

	content, outbox, _ := strings.Cut(id.fingerprint, "@")
	storedContent, storedOutbox, _ := strings.Cut(stored, "@")
	isComparable := content != "" && storedContent != "" && !strings.HasPrefix(storedContent, otherKind)
	hasSameContent := !isComparable || contentPart(content) == contentPart(storedContent)
	return hasSameContent && (outbox == "" || storedOutbox == "" || outbox == storedOutbox)
}

func contentPart(fingerprint string) string {
	return fingerprint[:min(len(fingerprint), contentDigits)]
}

func digest(content []byte) string { return fmt.Sprintf("%x", sha256.Sum256(content)) }

func renderKey(template string, value func(name string) any) (string, error) {
	parts := strings.Split(template, "{")
	key := parts[0]
	for i, part := range parts[1:] {
		name, suffix, _ := strings.Cut(part, "}")
		var text string
		switch value := value(name).(type) {
		case string:
			text = value
		case bool:
			text = strconv.FormatBool(value)
		case json.Number:
			text = plainNumber(value)
		}
		if text == "" || strings.Contains(text, "\x00") {
			return "", Rejectf("the key needs %s as a number, a boolean or a non-empty string without NUL", name)
		}
		if i+2 < len(parts) && strings.Index(text+suffix, suffix) != len(text) {
			return "", Rejectf("%s contains %q, which follows it in the key: use another separator", name, suffix)
		}
		key += text + suffix
	}
	if n := utf8.RuneCountInString(key); n > maxKeyCharacters {
		return "", Rejectf("the key has %d characters, but the limit is %d", n, maxKeyCharacters)
	}
	return key, nil
}

func find(value any, pointer string) (_ any, found bool) {
	for _, token := range strings.Split(pointer, "/")[1:] {
		switch parent := value.(type) {
		case map[string]any:
			if value, found = parent[strings.NewReplacer("~1", "/", "~0", "~").Replace(token)]; !found {
				return nil, false
			}
		case []any:
			i, _ := strconv.Atoi(token)
			if strconv.Itoa(i) != token || i < 0 || i >= len(parent) {
				return nil, false
			}
			value = parent[i]
		default:
			return nil, false
		}
	}
	return value, true
}

// plainNumber returns the shortest exact form without an exponent, or "" if that has too many digits.
func plainNumber(number json.Number) string {
	mantissa, exponent, _ := strings.Cut(strings.ToLower(string(number)), "e")
	whole, fraction, _ := strings.Cut(strings.TrimPrefix(mantissa, "-"), ".")
	digits := strings.Trim(whole+fraction, "0")
	if digits == "" {
		return "0"
	}
	power, err := strconv.ParseInt(cmp.Or(exponent, "0"), 10, 30)
	shift := int(power) + len(whole) - len(strings.TrimRight(whole+fraction, "0"))
	if err != nil || max(shift, -shift)+len(digits) > maxDigits {
		return ""
	}
	sign := mantissa[:strings.Count(mantissa, "-")]
	if shift >= 0 {
		return sign + digits + strings.Repeat("0", shift)
	}
	padded := strings.Repeat("0", max(0, 1-shift-len(digits))) + digits
	return sign + padded[:len(padded)+shift] + "." + padded[len(padded)+shift:]
}

func appendCanonical(out []byte, value any, depth int) (_ []byte, err error) {
	if depth > maxDepth {
		return nil, Rejectf("the payload is nested deeper than %d", maxDepth)
	}
	switch value := value.(type) {
	case json.Number:
		if text := plainNumber(value); text != "" {
			return append(out, text...), nil
		}
		return nil, Rejectf("the payload has a number with more than %d digits", maxDigits)
	case string:
		return appendQuoted(out, value), nil
	case bool:
		return strconv.AppendBool(out, value), nil
	case []any:
		out = append(out, '[')
		for _, item := range value {
			if out, err = appendCanonical(out, item, depth+1); err != nil {
				return nil, err
			}
			out = append(out, ',')
		}
		return append(bytes.TrimSuffix(out, []byte(",")), ']'), nil
	case map[string]any:
		out = append(out, '{')
		for _, name := range slices.Sorted(maps.Keys(value)) {
			if out, err = appendCanonical(append(appendQuoted(out, name), ':'), value[name], depth+1); err != nil {
				return nil, err
			}
			out = append(out, ',')
		}
		return append(bytes.TrimSuffix(out, []byte(",")), '}'), nil
	default:
		return append(out, "null"...), nil
	}
}

func appendQuoted(out []byte, text string) []byte {
	out = append(out, '"')
	for _, b := range []byte(text) {
		switch {
		case b == '"' || b == '\\':
			out = append(out, '\\', b)
		case b < ' ':
			out = fmt.Appendf(out, `\u%04x`, b)
		default:
			out = append(out, b)
		}
	}
	return append(out, '"')
}
