// Package stanza encodes and decodes an XMPP component stream (XEP-0114), including XML elements, addresses and the handshake.
//
// The package is pure. The Reader enforces its limits while reading. It rejects DTDs, comments and processing instructions, and expands
// only the five predefined entities. Text and attribute values are always escaped on output.
package stanza

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/warrenmq/warren/internal/xslices"
)

// The namespaces of the stream.
const (
	NSComponent    = "jabber:component:accept"
	NSStream       = "http://etherx.jabber.org/streams"
	NSStreamErrors = "urn:ietf:params:xml:ns:xmpp-streams"
	NSStanzaErrors = "urn:ietf:params:xml:ns:xmpp-stanzas"
)

// Element is an XML element. It does not preserve how text and child elements are interleaved.
type Element struct {
	Space    string // namespace; when encoding, "" means the parent's namespace
	Name     string // written without escaping, so it must never come from a user
	Attrs    []Attr // excludes attributes that have a namespace
	Text     string
	Children []*Element
}

// Attr is an attribute.
type Attr struct{ Name, Value string }

// New returns an element with the given attributes, listed as name-value pairs. Attributes with empty values are omitted.
func New(space, name string, attrs ...string) *Element {
	e := &Element{Space: space, Name: name}
	for pair := range slices.Chunk(attrs, 2) {
		if pair[1] != "" {
			e.Attrs = append(e.Attrs, Attr{pair[0], pair[1]})
		}
	}
	return e
}

// NewText returns an element that contains only text.
func NewText(space, name, text string) *Element {
	return &Element{Space: space, Name: name, Text: text}
}

// Add appends children and returns e.
func (e *Element) Add(children ...*Element) *Element {
	e.Children = append(e.Children, children...)
	return e
}

// Attr returns the value of an attribute, or "".
func (e *Element) Attr(name string) string {
	return xslices.Find(e.Attrs, func(a Attr) bool { return a.Name == name }).Value
}

// Child returns the first child with this namespace and name, or nil.
func (e *Element) Child(space, name string) *Element {
	return xslices.Find(e.Children, func(c *Element) bool { return c.Space == space && c.Name == name })
}

// ChildText returns the text of the first matching child element, or "" if there is none.
func (e *Element) ChildText(space, name string) string {
	if c := e.Child(space, name); c != nil {
		return c.Text
	}
	return ""
}

// Append encodes e as a top-level element of the stream. Characters that are invalid in XML become U+FFFD.
func (e *Element) Append(dst []byte) []byte { return e.append(dst, NSComponent) }

func (e *Element) append(dst []byte, space string) []byte {
	dst = append(append(dst, '<'), e.Name...)
	if e.Space != "" && e.Space != space {
		space = e.Space
		dst = appendAttr(dst, "xmlns", space)
	}
	for _, a := range e.Attrs {
		dst = appendAttr(dst, a.Name, a.Value)
	}
	if e.Text == "" && len(e.Children) == 0 {
		return append(dst, "/>"...)
	}
	dst = appendEscaped(append(dst, '>'), e.Text, false)
	for _, c := range e.Children {
		dst = c.append(dst, space)
	}
	return append(append(append(dst, "</"...), e.Name...), '>')
}

func appendAttr(dst []byte, name, value string) []byte {
	dst = append(append(append(dst, ' '), name...), "='"...)
	return append(appendEscaped(dst, value, true), '\'')
}

func appendEscaped(dst []byte, s string, attribute bool) []byte {
	for _, r := range s {
		switch {
		case r == '<':
			dst = append(dst, "&lt;"...)
		case r == '>':
			dst = append(dst, "&gt;"...)
		case r == '&':
			dst = append(dst, "&amp;"...)
		case r == '\r': // escape these, since XML parsers normalize line endings and whitespace in attributes
			dst = append(dst, "&#13;"...)
		case attribute && r == '\n':
			dst = append(dst, "&#10;"...)
		case attribute && r == '\t':
			dst = append(dst, "&#9;"...)
		case attribute && r == '\'':
			dst = append(dst, "&apos;"...)
		case isForbidden(r):
			dst = utf8.AppendRune(dst, utf8.RuneError)
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return dst
}

func isForbidden(r rune) bool {
	control := r < ' ' && r != '\t' && r != '\n' && r != '\r'
	return control || r == 0xFFFE || r == 0xFFFF
}

// IsText reports whether XML can carry s.
func IsText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, isForbidden) }
