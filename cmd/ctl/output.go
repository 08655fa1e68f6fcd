package ctl

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/wait"
)

// row is one line of a listing, keyed by column name.
type row map[string]any

// style holds the flags that shape the output.
type style struct {
	formatter                string
	quiet, silent, noHeaders bool
}

// printer writes a command's results, informational lines and progress in the style that the user chose.
type printer struct {
	*style
	stdout, stderr io.Writer
	format         string // the command's default for --formatter
}

// banner prints an informational line, unless the output is quiet or machine-readable.
func (p *printer) banner(format string, args ...any) {
	if !p.terse() && !p.machineReadable() {
		fmt.Fprintln(p.stdout, printable(fmt.Sprintf(format, args...)))
	}
}

// note prints an informational line to standard error. It is for commands whose standard output carries messages.
func (p *printer) note(format string, args ...any) {
	if !p.terse() {
		fmt.Fprintln(p.stderr, printable(fmt.Sprintf(format, args...)))
	}
}

// warn writes a warning to standard error, even with --quiet.
func (p *printer) warn(text string) { fmt.Fprintln(p.stderr, "Warning:", printable(text)) }

func warnEach(warn func(text string), warnings []string) {
	for _, text := range warnings {
		warn(text)
	}
}

// distinct returns a function that passes each text to show once. A command may send many requests that get the same warning.
func distinct(show func(text string)) func(text string) {
	var printed sync.Map
	return func(text string) {
		if _, repeated := printed.LoadOrStore(text, true); !repeated {
			show(text)
		}
	}
}

// terse reports whether informational lines are suppressed.
func (p *printer) terse() bool { return p.quiet || p.silent }

// formatted returns the output format. An unknown formatter selects the default, as in rabbitmqctl.
func (p *printer) formatted() string {
	switch p.formatter {
	case "table", "pretty_table", "json", "csv", "erlang", "string":
		return p.formatter
	}
	return cmp.Or(p.format, "table")
}

// machineReadable reports whether the output format is JSON or CSV. In these formats, standard output must contain only the result.
func (p *printer) machineReadable() bool { return p.formatter == "json" || p.formatter == "csv" }

// rows prints a listing.
func (p *printer) rows(columns []string, rows []row) error {
	var text string
	var err error
	switch p.formatted() {
	case "json":
		text, err = jsonRows(columns, rows)
	case "csv":
		text = csvRows(columns, rows)
	case "erlang":
		text = erlangRows(columns, rows)
	case "pretty_table":
		text = prettyRows(columns, rows)
	default:
		text = tableRows(columns, rows, !p.silent && !p.noHeaders)
	}
	if err != nil {
		return err
	}
	if p.formatted() != "csv" || isTerminal(p.stdout) { // skip escaping only for CSV that goes to a file or pipe, because programs need the exact values
		text = printable(text)
	}
	_, err = fmt.Fprint(p.stdout, text)
	return err
}

// print prints v if the formatter is "json" or "erlang", and prints text otherwise.
func (p *printer) print(text string, v any) error {
	switch p.formatted() {
	case "json":
		return p.printJSON(v)
	case "erlang":
		plain, err := generic(v)
		if err != nil {
			return err
		}
		text = term(plain)
	}
	_, err := fmt.Fprintln(p.stdout, printable(strings.TrimSuffix(text, "\n")))
	return err
}

// generic converts a value to JSON's generic maps, slices and scalars.
func generic(v any) (plain any, err error) {
	b, err := encode(v)
	if err == nil {
		err = json.Unmarshal(b, &plain)
	}
	return plain, err
}

// printJSON prints a value as one line of JSON.
func (p *printer) printJSON(v any) error {
	b, err := encode(v)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(p.stdout, string(b))
	return err
}

// message prints text. In JSON output, the text goes in the "message" field.
func (p *printer) message(text string) error {
	return p.print(text, map[string]any{"message": text})
}

// result formats and prints a result. In machine-readable output, the text goes in the "message" field.
func (p *printer) result(format string, args ...any) error {
	text := fmt.Sprintf(format, args...)
	return p.print(text, map[string]any{"result": "ok", "message": text})
}

// passed reports a successful check. The -s flag suppresses the text.
func (p *printer) passed(text string, v map[string]any) error {
	if v == nil {
		v = map[string]any{}
	}
	v["result"] = "ok"
	if p.silent && p.formatter != "json" {
		return nil
	}
	return p.print(text, v)
}

// failed returns the error for a failed check.
func (p *printer) failed(text string, v map[string]any) error {
	v["result"], v["message"] = "error", text
	if p.silent {
		text = ""
	}
	return &failure{code: exitUnavailable, text: text, bare: true, json: v}
}

const (
	progressEvery = 500 * time.Millisecond
	progressWidth = 40
)

// isTerminal reports whether stream is a terminal. Progress is shown only on terminals.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, _, ok = terminalSize(f)
	return ok
}

// showProgress polls count and draws a progress bar. The bar is empty at count's first value, and full at that value plus the argument all.
// Call done to remove the bar.
func (p *printer) showProgress(what string, count func() (int, error), all int) (done func()) {
	if all <= 0 || p.terse() || p.machineReadable() || !isTerminal(p.stderr) {
		return func() {}
	}
	begin, err := count()
	if err != nil {
		return func() {}
	}
	fmt.Fprint(p.stderr, "\r"+bar(what, 0, all))
	stop := repeat(progressEvery, func() {
		if n, err := count(); err == nil {
			fmt.Fprint(p.stderr, "\r"+bar(what, n-begin, all))
		}
	})
	return func() {
		stop()
		fmt.Fprint(p.stderr, "\r\x1b[K")
	}
}

// repeat calls draw at every interval, in the background. The returned function stops that and waits for a running call.
func repeat(interval time.Duration, draw func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var drawing sync.WaitGroup
	drawing.Go(func() {
		for tick := time.Tick(interval); wait.On(ctx, tick); {
			draw()
		}
	})
	return func() {
		cancel()
		drawing.Wait()
	}
}

// bar renders a progress bar.
func bar(what string, done, all int) string {
	done = min(max(done, 0), all)
	full := progressWidth * done / all
	return fmt.Sprintf("%s [%s%s] %d of %d", what, strings.Repeat("#", full), strings.Repeat(".", progressWidth-full), done, all)
}

// printable escapes invalid UTF-8 and all control characters except newline and tab, so that a terminal does not interpret them. All
// human-readable output passes through printable, because any client can put escape sequences in an object's name.
func printable(text string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		switch {
		case r == '\n', r == '\t':
			b.WriteRune(r)
		case size == 1 && (r == utf8.RuneError || unicode.IsControl(r)):
			fmt.Fprintf(&b, `\x%02x`, text[0])
		case isControl(r):
			fmt.Fprintf(&b, `\u%04x`, r)
		default:
			b.WriteRune(r)
		}
		text = text[size:]
	}
	return b.String()
}

// isControl reports whether r is a control character. Bidirectional controls such as U+202E count too.
func isControl(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// printableJSON escapes the control characters that JSON allows unescaped: DEL, C1 and the bidirectional
// controls. The decoded value does not change.
func printableJSON(text string) string {
	var b strings.Builder
	for _, r := range text {
		if r >= 0x7f && isControl(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}
