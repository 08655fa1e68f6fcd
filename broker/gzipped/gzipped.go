// Package gzipped compresses HTTP responses with gzip as they are written.
package gzipped

import (
	"compress/gzip"
	"net/http"

	"github.com/klauspost/compress/gzhttp"
)

// minBytes is the size of the smallest response that is worth compressing.
const minBytes = 300

// Handler compresses the responses of h for clients that accept gzip. Event streams and backups are not compressed.
func Handler(h http.Handler) http.Handler {
	wrap, err := gzhttp.NewWrapper(gzhttp.MinSize(minBytes), gzhttp.CompressionLevel(gzip.BestSpeed),
		gzhttp.EnableZstd(false), gzhttp.ExceptContentTypes([]string{"text/event-stream", "application/vnd.warren.backup"}))
	if err != nil {
		panic(err) // the options are constant
	}
	return wrap(h)
}
