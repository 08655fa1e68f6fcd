package filter

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/format10"
	"github.com/warrenmq/warren/broker/queue"
	"github.com/warrenmq/warren/broker/selector"
	"github.com/warrenmq/warren/broker/selector/jms"
	"github.com/warrenmq/warren/broker/selector/sql"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xslices"
)

// Set holds the filters of an AMQP 1.0 consumer. A message is selected if it matches every filter. Messages
// published with other protocols are matched in their converted AMQP 1.0 form.
type Set struct {
	Selector string `json:"selector,omitempty"` // JMS selector, with the header names of Qpid JMS
	SQL      string `json:"sql,omitempty"`
	// Properties and ApplicationProperties are encoded AMQP maps from field names to required values.
	Properties            []byte `json:"properties,omitempty"`
	ApplicationProperties []byte `json:"application_properties,omitempty"`
}

// The limits of a properties filter or an application-properties filter.
const (
	MaxFields     = 16
	MaxFieldBytes = 16 << 10 // all fields together
)

// Text encodes the set for Load and ParseSet. Equal sets yield equal text, and an empty set yields "". The text of a nonempty set is never
// a valid JMS selector, so Load can tell an encoded set from a selector.
func (s *Set) Text() string {
	if s.Selector == "" && s.SQL == "" && len(s.Properties)+len(s.ApplicationProperties) == 0 {
		return ""
	}
	var text strings.Builder
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(s); err != nil {
		panic(err) // strings and bytes can always be encoded
	}
	return strings.TrimSpace(text.String())
}

// ParseSet reverses Text.
func ParseSet(text string) (s Set, err error) {
	if text != "" {
		err = json.Unmarshal([]byte(text), &s)
	}
	return s, err
}

// Check returns an error if the set cannot be applied.
func (s *Set) Check() error {
	_, err := s.compile(nil)
	return err
}

// Load compiles the filter of a subscription. The text is a JMS selector or the result of Set.Text. The stream filter may be nil. The SQL
// function UTC() gets its value from now().
func Load(text string, stream *Stream, now func() time.Time) (*Filter, error) {
	if !strings.HasPrefix(text, "{") {
		return CompileWithStream(text, stream)
	}
	s, err := ParseSet(text)
	if err != nil {
		return nil, err
	}
	f, err := CompileWithStream("", stream)
	if err == nil {
		f.set, err = s.compile(now)
	}
	return f, err
}

// compiledSet holds an AMQP 1.0 consumer's filters, compiled into selector expressions.
type compiledSet struct {
	parts   []part
	size    int // total filter size, which bounds the number of operations
	message sections
	scratch []byte // holds a converted message
}

// part is one filter of a set.
type part struct {
	expr    selector.Expr
	readers []reader // indexed by the expression's field numbers
	fields  *selector.Fields
}

func (c *compiledSet) add(e selector.Expr, readers []reader) {
	c.parts = append(c.parts, part{e, readers, selector.NewFields(len(readers))})
}

func (s *Set) compile(now func() time.Time) (*compiledSet, error) {
	c := &compiledSet{size: len(s.Selector) + len(s.SQL) + len(s.Properties) + len(s.ApplicationProperties)}
	c.message.now = now
	if err := c.addFields(s.Properties, sql.Properties); err != nil {
		return nil, fmt.Errorf("invalid properties filter: %w", err)
	}
	if err := c.addFields(s.ApplicationProperties, sql.ApplicationProperties); err != nil {
		return nil, fmt.Errorf("invalid application-properties filter: %w", err)
	}
	if err := c.addSQL(s.SQL); err != nil {
		return nil, fmt.Errorf("invalid SQL filter: %w", err)
	}
	if err := c.addSelector(s.Selector); err != nil {
		return nil, fmt.Errorf("invalid selector: %w", err)
	}
	return c, nil
}

func (c *compiledSet) addSelector(text string) error {
	parsed, err := jms.Parse(text)
	if err != nil || text == "" {
		return err
	}
	readers := make([]reader, len(parsed.Names))
	for i, name := range parsed.Names {
		read, header := qpidHeaders[name.Text]
		switch {
		case name.Quoted || !header:
			read = c.message.reader(sql.Name{Section: sql.ApplicationProperties, Field: name.Text})
		case read == nil:
			return fmt.Errorf("%s cannot be used in a selector", name.Text)
		}
		readers[i] = read
	}
	c.add(parsed.Expr, readers)
	return nil
}

func (c *compiledSet) addSQL(text string) error {
	if text == "" {
		return nil
	}
	parsed, err := sql.Parse(text)
	if err != nil {
		return err
	}
	readers := xslices.Map(parsed.Names, c.message.reader)
	c.add(parsed.Expr, readers)
	return nil
}

// addFields adds a properties filter or an application-properties filter.
func (c *compiledSet) addFields(encoded []byte, section sql.Section) error {
	if len(encoded) == 0 {
		return nil
	}
	if len(encoded) > MaxFieldBytes {
		return fmt.Errorf("it has %d bytes, but the limit is %d", len(encoded), MaxFieldBytes)
	}
	fields, _, err := wire10.Split(encoded)
	if err != nil {
		return err
	}
	entries := fields.Map()
	if n := entries.Len(); n == 0 || n > MaxFields {
		return fmt.Errorf("it must be a map with 1 to %d fields", MaxFields)
	}
	for key, value, ok := entries.Next(); ok; key, value, ok = entries.Next() {
		text, ok := key.Text()
		if !ok {
			return errors.New("a key is neither a string nor a symbol")
		}
		name := sql.Name{Section: section, Field: string(text)}
		if section == sql.Properties {
			name.Field = strings.ReplaceAll(name.Field, "-", "_")
			if !slices.Contains(sql.PropertyNames, name.Field) {
				return fmt.Errorf("%.40q is not a message property", text)
			}
		}
		e, err := matchReference(value)
		if err != nil {
			return fmt.Errorf("field %.40q: %w", text, err)
		}
		reference := func(_ *sections, f *selector.Fields, i int) { setValue(f, i, value) }
		c.add(e, []reader{c.message.reader(name), reference})
	}
	return nil
}

// matchReference builds the expression that checks a message against one entry of a properties filter. In the expression, field 0 is the
// message's value, and field 1 is the value that the filter requires.
func matchReference(value wire10.Raw) (selector.Expr, error) {
	field, reference := selector.Field{Index: 0}, selector.Expr(selector.Field{Index: 1})
	switch value.Type() {
	case wire10.TypeNull:
		return selector.Not{Operand: selector.IsNull{Operand: field}}, nil
	case wire10.TypeList, wire10.TypeMap, wire10.TypeArray, wire10.TypeDescribed, wire10.TypeDecimal32, wire10.TypeDecimal64, wire10.TypeDecimal128:
		return nil, fmt.Errorf("a value of type %s cannot be compared", value.Type())
	case wire10.TypeString:
		b, _ := value.Text()
		switch text := string(b); {
		case strings.HasPrefix(text, "&p:"):
			return selector.Affix{Operand: field, Prefix: text[len("&p:"):]}, nil
		case strings.HasPrefix(text, "&s:"):
			return selector.Affix{Operand: field, Suffix: text[len("&s:"):]}, nil
		case strings.HasPrefix(text, "&&"):
			reference = selector.Literal{Value: text[1:]}
		case strings.HasPrefix(text, "&"):
			return nil, errors.New("a leading & must begin &p: (prefix), &s: (suffix) or && (a literal &)")
		}
	}
	return selector.SQLCompare{Op: selector.Equal, Left: field, Right: reference}, nil
}

// maxScratch is the largest conversion buffer that a filter keeps.
const maxScratch = 4 << 10

func (c *compiledSet) match(m *queue.Message) (ok bool, work int) {
	s := format10.SectionsOf(m, &c.scratch)
	c.message.load(m, s)
	ok, work = true, c.size+len(m.Properties)+len(s.ApplicationProperties)
	for i := 0; ok && i < len(c.parts); i++ {
		p := &c.parts[i]
		for field, read := range p.readers {
			read(&c.message, p.fields, field)
		}
		var steps int
		ok, steps = p.fields.Matches(p.expr)
		work += steps
	}
	c.message.forget()
	if cap(c.scratch) > maxScratch {
		c.scratch = nil
	}
	return ok, work
}
