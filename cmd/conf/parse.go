package conf

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/tlsfiles"
)

// Setting is one line of a configuration file.
type Setting struct {
	Key   string // the key as written; a literal dot inside a word is escaped as "\."
	Value string
	File  string // name of the file, or of another source that has no line numbers
	Line  int
	// Include is the glob pattern of an include line. Key is empty for such a line.
	Include string
}

// Place returns the setting's source and line number.
func (s Setting) Place() string {
	if s.Line == 0 {
		return s.File
	}
	return fmt.Sprintf("%s:%d", s.File, s.Line)
}

// Error describes an invalid line.
type Error struct {
	File string
	Line int
	Err  error
}

func (e *Error) Error() string { return fmt.Sprintf("%s:%d: %v", e.File, e.Line, e.Err) }

// Unwrap returns the error without its location.
func (e *Error) Unwrap() error { return e.Err }

var (
	errText      = errors.New("the line is not valid UTF-8")
	errNoEquals  = errors.New("is not a valid setting; use the form key = value")
	errKey       = errors.New("is not a valid key; use letters, digits, - and _, with dots between words")
	errNoValue   = errors.New("has no value; use '' for an empty value")
	errQuote     = errors.New("has a single quote that is not closed")
	errAfter     = errors.New("has extra text after the closing quote")
	errInclude   = errors.New("include takes exactly one file name or pattern")
	errMultiline = errors.New("has an opening triple quote that is never closed")
)

const (
	multiline = "'''"
	blank     = " \t\u00a0" // includes the no-break space, which is common in text copied from web pages
)

// ValueInFile decodes a file's contents as text, for use as the value of the given key. The cluster secret is returned byte for byte,
// because it may be binary, and decoding it would give different cryptographic keys than earlier releases derive from the same file.
func ValueInFile(key string, file []byte) string {
	if key == "secret" {
		return string(file)
	}
	return string(tlsfiles.DecodeText(file))
}

// Parse returns the valid settings of a file. The returned error joins one *Error for each invalid line.
func Parse(file string, text []byte) ([]Setting, error) {
	var settings []Setting
	var errs []error
	rest := string(tlsfiles.DecodeText(text))
	rest = strings.ReplaceAll(strings.ReplaceAll(rest, "\r\n", "\n"), "\r", "\n")
	for line := 1; rest != ""; {
		var current string
		current, rest = cutLine(rest)
		s, ok, err := parseLine(current)
		switch {
		case err != nil:
			errs = append(errs, &Error{file, line, err})
		case ok:
			s.File, s.Line = file, line
			settings = append(settings, s)
		}
		line += strings.Count(current, "\n") + 1
	}
	return settings, errors.Join(errs...)
}

// cutLine splits off the first logical line. A multiline value counts as part of one logical line.
func cutLine(text string) (line, rest string) {
	line, rest, _ = strings.Cut(text, "\n")
	key, value, ok := strings.Cut(line, "=")
	value, opens := strings.CutPrefix(strings.TrimLeft(value, blank), multiline)
	if !ok || !opens || strings.Contains(key, "#") || strings.Contains(value, multiline) {
		return line, rest
	}
	_, after, ok := strings.Cut(rest, multiline)
	if !ok {
		return text, ""
	}
	_, rest, _ = strings.Cut(after, "\n")
	return strings.TrimSuffix(text[:len(text)-len(rest)], "\n"), rest
}

// parseLine parses one line. ok is false for a blank line or a comment.
func parseLine(line string) (s Setting, ok bool, err error) {
	line = strings.Trim(line, blank)
	if line == "" || line[0] == '#' {
		return s, false, nil
	}
	if !utf8.ValidString(line) {
		return s, false, errText
	}
	if pattern, found := included(line); found {
		if pattern == "" || strings.ContainsAny(pattern, blank+"=\"'") {
			return s, false, errInclude
		}
		return Setting{Include: pattern}, true, nil
	}
	key, value, found := strings.Cut(line, "=")
	if !found {
		return s, false, fmt.Errorf("%q %w", shorten(line), errNoEquals)
	}
	s.Key = strings.TrimRight(key, blank)
	if !isKey(s.Key) {
		return s, false, fmt.Errorf("%q %w", shorten(s.Key), errKey)
	}
	if s.Value, err = parseValue(strings.TrimLeft(value, blank)); err != nil {
		return s, false, fmt.Errorf("%s %w", s.Key, err)
	}
	return s, true, nil
}

// included returns the pattern of an include line.
func included(line string) (pattern string, found bool) {
	rest, ok := strings.CutPrefix(line, "include")
	if !ok || (rest != "" && rest[0] != ' ' && rest[0] != '\t') || strings.HasPrefix(strings.TrimLeft(rest, " \t"), "=") {
		return "", false
	}
	rest, _, _ = strings.Cut(rest, "#")
	return strings.Trim(rest, blank), true
}

func parseValue(text string) (string, error) {
	for _, q := range []struct {
		quote string
		open  error
	}{{multiline, errMultiline}, {"'", errQuote}} {
		inner, ok := strings.CutPrefix(text, q.quote)
		if !ok {
			continue
		}
		value, after, ok := strings.Cut(inner, q.quote)
		after = strings.TrimLeft(after, blank)
		switch {
		case !ok:
			return "", q.open
		case after != "" && after[0] != '#':
			return "", errAfter
		case q.quote == multiline:
			value = strings.Trim(value, "\n")
		}
		return value, nil
	}
	value, _, _ := strings.Cut(text, "#")
	if value = strings.TrimRight(value, blank); value == "" {
		return "", errNoValue
	}
	return value, nil
}

// isKey reports whether s consists of words separated by dots.
func isKey(s string) bool {
	return !slices.ContainsFunc(Words(s), func(word string) bool { return word == "" || strings.Trim(word, keyCharacters) != "" })
}

const keyCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_."

// Words splits a key at its unescaped dots.
func Words(key string) []string {
	var words []string
	var word strings.Builder
	for i := 0; i < len(key); i++ {
		switch {
		case key[i] == '\\' && i+1 < len(key) && key[i+1] == '.':
			word.WriteByte('.')
			i++
		case key[i] == '.':
			words = append(words, word.String())
			word.Reset()
		default:
			word.WriteByte(key[i])
		}
	}
	return append(words, word.String())
}

// shorten truncates s for use in a one-line error.
func shorten(s string) string {
	if len(s) > 60 {
		return strings.ToValidUTF8(s[:60], "") + "..."
	}
	return s
}

// Format returns a setting in the syntax that Parse accepts.
func Format(key, value string) string {
	plain := value != "" && !strings.Contains(value, "#") && strings.Trim(value, blank) == value && value[0] != '\''
	switch {
	case strings.Contains(value, "\n") || (!plain && strings.Contains(value, "'")):
		return key + " = " + multiline + value + multiline
	case !plain:
		return key + " = '" + value + "'"
	}
	return key + " = " + value
}
