// Package httpcode adds codes to the error responses of the HTTP handlers outside /api, such as those of the control socket.
package httpcode

import (
	"net/http"

	"github.com/warrenmq/warren/internal/errcode"
)

// set adds the default code for an error status, unless the response has a code. These handlers have no objects in their paths, so 404
// means an unknown route.
func set(h http.Header, status int) {
	switch {
	case status < http.StatusBadRequest, h.Get(errcode.Header) != "":
	case status == http.StatusNotFound:
		h.Set(errcode.Header, string(errcode.UnknownRoute))
	default:
		h.Set(errcode.Header, string(errcode.ForResponse(status, "")))
	}
}

// Writer returns a writer that adds a code to an error response. It also covers the errors that net/http's own handlers write.
func Writer(w http.ResponseWriter) http.ResponseWriter { return writer{w} }

type writer struct{ http.ResponseWriter }

func (w writer) WriteHeader(status int) {
	set(w.Header(), status)
	w.ResponseWriter.WriteHeader(status)
}

// Unwrap is for http.ResponseController.
func (w writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }
