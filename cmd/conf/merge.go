package conf

import (
	"errors"
	"fmt"
	"path"
	"strings"
)

// Sources are what a file may speak of besides itself.
type Sources struct {
	Read        func(file string) ([]byte, error)
	Glob        func(pattern string) ([]string, error) // in lexical order
	Environment func(name string) (string, bool)
	Variables   func() []string // the environment as NAME=value; nil if it cannot be listed
}

const (
	maxDepth = 16      // of includes, and of values within values
	maxValue = 1 << 20 // bytes of a value
	maxUsed  = 1 << 10 // values that one value refers to, through others too
)

// Merge reads files, the later ones winning over the earlier ones, with what they include
// and what their values refer to. A setting keeps the place where it stands. What is wrong
// is joined; the rest is returned all the same.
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
	at       map[string]int  // by key
	expanded []string        // values, as settings still has those that were written
	used     int             // values that the one at hand refers to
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

// Literal returns the pattern for Sources.Glob that matches only the given path.
func Literal(file string) string {
	return strings.NewReplacer(`\`, `\\`, `*`, `\*`, `?`, `\?`, `[`, `\[`).Replace(file)
}

// beside is name as seen from a file.
func beside(file, name string) string {
	if path.IsAbs(name) {
		return name
	}
	return path.Join(path.Dir(file), name)
}

// expand puts in what $(...) stands for.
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

// lookup: a key that is set wins over the environment, as in RabbitMQ.
func (m *merger) lookup(name string, depth int) (string, error) {
	if i, ok := m.at[name]; ok {
		return m.expand(m.settings[i], depth+1)
	}
	if value, ok := m.from.Environment(name); ok {
		return value, nil
	}
	return "", fmt.Errorf("$(%s) is undefined; set an environment variable or a key with that name", name)
}
