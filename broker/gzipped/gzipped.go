// Package gzipped compresses HTTP responses with gzip as they are written.
package gzipped

import (
	"compress/gzip"
	"net/http"
	"strings"
	"sync"
)

// compressBytes is from where on it is worth it.
const compressBytes = 300

// compressors are used again: one costs more than most answers.
var compressors = sync.Pool{New: func() any {
	z, _ := gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is a good one
	return z
}}

// Handler answers with gzip whoever asks for it.
func Handler(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !wantsGzip(r.Header.Values("Accept-Encoding")) || r.Method == http.MethodHead {
			h.ServeHTTP(w, r)
			return
		}
		c := &compressor{ResponseWriter: w}
		defer c.end()
		h.ServeHTTP(c, r)
	})
}

// wantsGzip looks for gzip among what a client accepts, unless it is there with q=0.
func wantsGzip(accepted []string) bool {
	for _, list := range accepted {
		for one := range strings.SplitSeq(list, ",") {
			name, weight, _ := strings.Cut(strings.ReplaceAll(one, " ", ""), ";")
			if strings.EqualFold(name, "gzip") {
				return strings.Trim(strings.TrimPrefix(weight, "q="), "0.") != "" || weight == ""
			}
		}
	}
	return false
}

// compressor decides with the first bytes of an answer.
type compressor struct {
	http.ResponseWriter
	code int          // that WriteHeader was called with, until it is passed on
	z    *gzip.Writer // nil while, or if, nothing is compressed
	told bool         // the header is sent
}

func (c *compressor) WriteHeader(code int) { c.code = code }

func (c *compressor) Write(b []byte) (int, error) {
	if !c.told {
		h := c.Header()
		if len(b) >= compressBytes && h.Get("Content-Encoding") == "" && h.Get("Content-Type") != "text/event-stream" {
			h.Set("Content-Encoding", "gzip")
			h.Del("Content-Length")
			c.z = compressors.Get().(*gzip.Writer)
			c.z.Reset(c.ResponseWriter)
		}
		c.tell()
	}
	if c.z != nil {
		return c.z.Write(b)
	}
	return c.ResponseWriter.Write(b)
}

func (c *compressor) tell() {
	c.told = true
	if c.code != 0 {
		c.ResponseWriter.WriteHeader(c.code)
	}
}

// FlushError sends what there is: answers that grow are read as they do.
func (c *compressor) FlushError() error {
	if !c.told {
		c.tell()
	}
	if c.z != nil {
		if err := c.z.Flush(); err != nil {
			return err
		}
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// Unwrap lets http.ResponseController at what else the connection can do.
func (c *compressor) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c *compressor) end() {
	if !c.told {
		c.tell()
	}
	if c.z == nil {
		return
	}
	_ = c.z.Close() // if it fails, whoever asked is gone
	compressors.Put(c.z)
}
