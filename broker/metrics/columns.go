package metrics

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/internal/wait"
)

// column is a metric family with one series per object, such as a queue or channel. There can be hundreds of thousands of
// series, so they are streamed instead of buffered.
type column struct {
	name, help string // a counter's name ends in _total
	count      func() int
	line       func(line []byte, i int) (labels []byte, value float64) // appends the labels of object i
}

// addColumn adds a metric family with one series per object in list. The objects' names must already be escaped as label values.
func addColumn[T any](s *scrape, list func() []T, labels func([]byte, *T) []byte, name, help string, value func(*T) float64) {
	s.columns = append(s.columns, column{s.prefixed(name), help, func() int { return len(list()) }, func(line []byte, i int) ([]byte, float64) {
		object := &list()[i]
		return labels(line, object), value(object)
	}})
}

// columnWriter wraps a metrics response, and streams the per-object metric families ahead of the rest of the body. It takes the text format
// from the response's Content-Type header.
type columnWriter struct {
	http.ResponseWriter
	columns []column
	begun   bool
}

func (c *columnWriter) Write(b []byte) (int, error) {
	if !c.begun {
		c.begun = true
		open := strings.HasPrefix(c.Header().Get("Content-Type"), "application/openmetrics-text")
		w := bufio.NewWriterSize(c.ResponseWriter, 64<<10)
		var pacer wait.Pacer
		for i := range c.columns {
			c.columns[i].write(w, open, &pacer)
		}
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	return c.ResponseWriter.Write(b)
}

// write writes the family in the Prometheus or OpenMetrics text format. Write errors are reported by w.Flush.
func (c *column) write(w *bufio.Writer, open bool, pacer *wait.Pacer) {
	family, kind := c.name, "gauge"
	if counted, counter := strings.CutSuffix(c.name, "_total"); counter {
		kind = "counter"
		if open {
			family = counted
		}
	}
	fmt.Fprintf(w, "# HELP %s %s\n# TYPE %s %s\n", family, c.help, family, kind)
	var line []byte
	for i := range c.count() {
		pacer.Step()
		line = append(append(line[:0], c.name...), '{')
		labels, value := c.line(line, i)
		line = append(appendValue(append(labels, "} "...), value, open), '\n')
		_, _ = w.Write(line)
	}
}

// appendLabel appends a label with an escaped value.
func appendLabel(line []byte, name, value string) []byte {
	if line[len(line)-1] != '{' {
		line = append(line, ',')
	}
	return append(append(append(append(line, name...), `="`...), value...), '"')
}

// appendValue formats a number the same way as the Prometheus client library.
func appendValue(line []byte, value float64, open bool) []byte {
	digits := len(line)
	line = strconv.AppendFloat(line, value, 'g', -1, 64)
	if open && !bytes.ContainsAny(line[digits:], ".e") {
		line = append(line, ".0"...)
	}
	return line
}

var escapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, `"`, `\"`)

// escaped escapes a label value for the Prometheus and OpenMetrics text formats. It also replaces invalid UTF-8, which names can have.
func escaped(name string) string { return escapes.Replace(strings.ToValidUTF8(name, "\uFFFD")) }

// respond writes the response. If the request has name[] parameters, only those families are included.
func (s *scrape) respond(w http.ResponseWriter, r *http.Request) {
	names := r.URL.Query()["name[]"]
	columns := slices.DeleteFunc(s.columns, func(c column) bool { return (len(names) > 0 && !slices.Contains(names, c.name)) || c.count() == 0 })
	if len(columns) > 0 {
		w = &columnWriter{ResponseWriter: w, columns: columns}
	}
	s.s.text(s.sorted()).ServeHTTP(w, r)
}
