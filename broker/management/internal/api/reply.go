package api

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"
)

func writeJSON(w http.ResponseWriter, code int, body any) {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(body); err != nil {
		code = http.StatusInternalServerError
		b.Reset()
		b.WriteString(`{"error":"internal_server_error","reason":"cannot encode the response as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(bytes.TrimSuffix(b.Bytes(), []byte("\n"))) // if it fails, whoever asked is gone
}

// ReplyFound responds with body, or with 404 if it was not found.
func ReplyFound(w http.ResponseWriter, body any, found bool) error {
	if !found {
		return ErrMissing
	}
	return Reply(w, body)
}

// Done is the answer to a change: 201 when it made something, 204 when not.
func Done(w http.ResponseWriter, created bool) error {
	if created {
		w.WriteHeader(http.StatusCreated)
		return nil
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// Reply responds with 200 and a JSON body. Like done, it returns nil, so that a handler can end with it.
func Reply(w http.ResponseWriter, body any) error {
	writeJSON(w, http.StatusOK, body)
	return nil
}

// AddWarning adds a Warning header in the form that Kubernetes uses (RFC 7234, code 299).
// The status and the body stay those of RabbitMQ, which clients depend on.
func AddWarning(w http.ResponseWriter, text string) {
	w.Header().Add("Warning", "299 - "+strconv.QuoteToASCII(text))
}

// NextLinkSuffix ends the header Link of an answer that goes on elsewhere (RFC 8288).
const NextLinkSuffix = `>; rel="next"`
