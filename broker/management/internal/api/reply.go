package api

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/dryrun"
	"github.com/warrenmq/warren/internal/errcode"
)

func writeJSON(w http.ResponseWriter, code int, body any) {
	var b bytes.Buffer
	if err := AppendJSON(&b, body); err != nil {
		code = http.StatusInternalServerError
		w.Header().Set(errcode.Header, string(errcode.Internal))
		b.Reset()
		b.WriteString(`{"error":"internal_server_error","reason":"cannot encode the response as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(b.Bytes()) // fails only if the client has disconnected
}

// AppendJSON appends a value in the form that responses use.
func AppendJSON(b *bytes.Buffer, v any) error {
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return err
	}
	b.Truncate(b.Len() - 1) // Encode appends a newline
	return nil
}

// ReplyFound responds with body if found is true, and with 404 otherwise.
func ReplyFound(w http.ResponseWriter, body any, found bool) error {
	if !found {
		return ErrMissing
	}
	return Reply(w, body)
}

// Done responds to a successful change: with 201 if created is true, and with 204 otherwise.
func Done(w http.ResponseWriter, created bool) error {
	if created {
		w.WriteHeader(http.StatusCreated)
		return nil
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// EndDryRun responds to a dry run that has passed its checks so far. The text names the checks that only the real request can make.
func EndDryRun(w http.ResponseWriter, r *http.Request, unchecked string) error {
	dryrun.Unchecked(r.Context(), unchecked)
	return Done(w, false)
}

// Reply responds with 200 and a JSON body. Like Done, it always returns nil, so handlers can write "return Reply(...)".
func Reply(w http.ResponseWriter, body any) error {
	writeJSON(w, http.StatusOK, body)
	return nil
}

// NextLinkSuffix is the suffix of a Link header pointing to the next part of a response (RFC 8288).
const NextLinkSuffix = `>; rel="next"`

// Escaped percent-encodes a path segment. It also encodes "+", because some clients decode that character as a space.
func Escaped(segment string) string {
	return strings.ReplaceAll(url.PathEscape(segment), "+", "%2B")
}

// WholeCharacters removes an incomplete UTF-8 sequence from the end of text.
func WholeCharacters(text []byte) []byte {
	for i := len(text) - 1; i >= max(0, len(text)-utf8.UTFMax); i-- {
		if utf8.RuneStart(text[i]) {
			if !utf8.FullRune(text[i:]) {
				return text[:i]
			}
			break
		}
	}
	return text
}

// Milliseconds returns t in Unix milliseconds, or 0 for the zero time.
func Milliseconds(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixMilli()
}

// SortedKeys returns the keys of m in ascending order.
func SortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// Objects encodes each element of a list as JSON.
func Objects[T any](logger *slog.Logger, list []T) (all [][]byte) {
	for i := range list {
		b, err := json.Marshal(&list[i])
		if err != nil {
			logger.Warn("cannot encode object as JSON; omitting it from the response", "error", err)
			continue
		}
		all = append(all, b)
	}
	return all
}
