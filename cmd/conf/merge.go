package conf

import (
	"errors"
	"fmt"
	"path"
	"strings"
)

// Sources gives access to the files and environment variables that a configuration file can refer to.
type Sources struct {
	Read        func(file string) ([]byte, error)
	Glob        func(pattern string) ([]string, error) // returns matches in lexical order
	Environment func(name string) (string, bool)
	Variables   func() []string // returns the environment as NAME=value pairs; nil if the environment cannot be listed
}

const (
	maxDepth = 16      // maximum nesting depth of includes and of $(...) references
	maxValue = 1 << 20 // maximum size of one value, in bytes
	maxUsed  = 1 << 10 // maximum number of $(...) references per value, including nested references
)

// Merge reads files, follows includes and expands references. Later files override earlier files, and each setting records its file and
// line. If there are errors, Merge joins them and still returns the settings.
func Merge(files []string, from Sources) ([]Setting, error) {
	m := merger{from: from, at: make(map[string]int), reading: make(map[string]bool)}
	for _, file := range files {
		m.file(file, 0)
	}
	for i := range m.settings {
		s := &m.settings[i]
		m.used = 0
		value, err := m.expand(*s, 0)
		if err != nil {
			m.errs = append(m.errs, &Error{s.File, s.Line, fmt.Errorf("%s: %w", s.Key, err)})
		}
		m.expanded = append(m.expanded, value)
	}
	for i, value := range m.expanded {
		m.settings[i].Value = value
	}
	return m.settings, errors.Join(m.errs...)
}

type merger struct {
	from     Sources
	settings []Setting
	at       map[string]int  // index into settings, by key
	expanded []string        // expanded value of each setting; the settings field keeps the original text
	used     int             // number of references resolved so far for the current value
	reading  map[string]bool // the current file and the files that include it
	errs     []error
}

func (m *merger) file(file string, depth int) {
	if depth > maxDepth || m.reading[file] {
		m.errs = append(m.errs, fmt.Errorf("%s: include directives form a cycle or are nested too deeply", file))
		return
	}
	m.reading[file] = true
	defer delete(m.reading, file)
	text, err := m.from.Read(file)
	if err != nil {
		m.errs = append(m.errs, err)
		return
	}
	settings, err := Parse(file, text)
	if err != nil {
		m.errs = append(m.errs, err)
	}
	for _, s := range settings {
		if s.Include != "" {
			m.include(s, depth)
			continue
		}
		if i, ok := m.at[s.Key]; ok {
			m.settings[i] = s
			continue
		}
		m.at[s.Key] = len(m.settings)
		m.settings = append(m.settings, s)
	}
}

func (m *merger) include(s Setting, depth int) {
	files, err := m.from.Glob(beside(Literal(s.File), s.Include))
	if err != nil {
		m.errs = append(m.errs, &Error{s.File, s.Line, fmt.Errorf("include %s: %w", s.Include, err)})
	}
	for _, file := range files {
		m.file(file, depth+1)
	}
}

// Literal escapes a path for Sources.Glob, so that the pattern matches only that path.
func Literal(file string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(file)
}

// beside resolves name relative to the directory of file.
func beside(file, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(path.Dir(file), name)
}

// expand replaces the $(...) references in a value.
func (m *merger) expand(s Setting, depth int) (string, error) {
	value, file := s.Value, s.File
	if name, ok := strings.CutPrefix(value, "$(<"); ok && strings.HasSuffix(name, ")") {
		text, err := m.from.Read(beside(file, strings.TrimSpace(strings.TrimSuffix(name, ")"))))
		return strings.TrimSuffix(strings.TrimSuffix(ValueInFile(s.Key, text), "\n"), "\r"), err
	}
	m.used++
	if depth > maxDepth || m.used > maxUsed {
		return "", errors.New("$(...) references form a cycle or are nested too deeply")
	}
	var out strings.Builder
	for {
		before, rest, ok := strings.Cut(value, "$(")
		name, after, closed := strings.Cut(rest, ")")
		if !ok || !closed {
			out.WriteString(value)
			return out.String(), nil
		}
		out.WriteString(before)
		with, err := m.lookup(strings.TrimSpace(name), depth)
		if err != nil {
			return "", err
		}
		if out.Len()+len(with) > maxValue {
			return "", fmt.Errorf("the value is longer than the maximum of %d bytes", maxValue)
		}
		out.WriteString(with)
		value = after
	}
}

// lookup resolves a reference. A configuration key takes precedence over an environment variable, as in RabbitMQ.
func (m *merger) lookup(name string, depth int) (string, error) {
	if i, ok := m.at[name]; ok {
		return m.expand(m.settings[i], depth+1)
	}
	if value, ok := m.from.Environment(name); ok {
		return value, nil
	}
	return "", fmt.Errorf("$(%s) is undefined; set an environment variable or a key with that name", name)
}
