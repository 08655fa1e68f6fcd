package stanza

import (
	"bufio"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"
)

// Stanza limits other than size.
const (
	MaxDepth    = 32
	MaxElements = 4096
)

// maxHeaderBytes limits the tag that opens the stream.
const maxHeaderBytes = 4096

// Reader reads the XMPP stream sent by the server.
//
// All users share the stream, so the Reader must be able to skip one user's bad stanza and continue. It first scans for the end of each
// stanza, using constant memory, and then parses the stanza only if it is within the limits.
type Reader struct {
	in      *bufio.Reader
	maxSize int
	header  []byte // stream header; stanzas inherit its namespace declarations

	buf  []byte // the current stanza, up to maxSize
	size int    // size of the current stanza, including discarded bytes
}

// NewReader returns a Reader for stanzas of up to maxSize bytes.
func NewReader(r io.Reader, maxSize int) *Reader {
	return &Reader{in: bufio.NewReader(r), maxSize: maxSize}
}

// Size returns the length in bytes of the last stanza returned by Next.
func (r *Reader) Size() int { return r.size }

// ReadHeader reads the opening of the stream and returns the stream ID.
func (r *Reader) ReadHeader() (id string, err error) {
	if err := r.skipSpace(); err != nil {
		return "", err
	}
	if start, _ := r.in.Peek(len("<?xml")); string(start) == "<?xml" { // if Peek fails, the next read reports the same error
		if _, err := r.in.ReadSlice('>'); err != nil {
			return "", fmt.Errorf("read the XML declaration: %w", err)
		}
		if err := r.skipSpace(); err != nil {
			return "", err
		}
	}
	kind, err := r.scanMarkup()
	if err != nil {
		return "", err
	}
	if limit := min(maxHeaderBytes, r.maxSize); r.size > limit {
		return "", &StreamError{Condition: "policy-violation", Text: fmt.Sprintf("the stream header is larger than %d bytes", limit)}
	}
	r.header = bytes.Clone(r.buf)
	token, err := xml.NewDecoder(bytes.NewReader(r.header)).Token()
	start, _ := token.(xml.StartElement)
	if err != nil || kind != startTag || start.Name != (xml.Name{Space: NSStream, Local: "stream"}) {
		return "", &StreamError{Condition: "invalid-namespace", Text: "expected a stream header"}
	}
	return newElement(start).Attr("id"), nil
}

// Next returns the next stanza. At the end of the stream, the error is io.EOF or a *StreamError.
//
// An *Error means that the stanza was skipped, but the stream is still usable. In that case, the returned element has only a name and
// attributes. It is nil if the opening tag is unreadable.
func (r *Reader) Next() (*Element, error) {
	if err := r.skipSpace(); err != nil {
		return nil, err
	}
	depth, deepest, elements := 0, 0, 0
	for {
		kind, err := r.scanMarkup()
		switch {
		case err != nil:
			return nil, err
		case kind == endTag && depth == 0:
			return nil, io.EOF
		case kind == cdata && depth == 0:
			return nil, errStrayText
		case kind == endTag:
			depth--
		case kind != cdata:
			elements, deepest = elements+1, max(deepest, depth+1)
			if kind == startTag {
				depth++
			}
		}
		if depth == 0 {
			return r.finish(deepest, elements)
		}
	}
}

func (r *Reader) finish(depth, elements int) (*Element, error) {
	var violation string
	switch {
	case r.size > r.maxSize:
		violation = fmt.Sprintf("the stanza has %d bytes, and the limit is %d", r.size, r.maxSize)
	case depth > MaxDepth:
		violation = fmt.Sprintf("the stanza is nested %d levels deep, and the limit is %d", depth, MaxDepth)
	case elements > MaxElements:
		violation = fmt.Sprintf("the stanza has %d elements, and the limit is %d", elements, MaxElements)
	}
	e, err := r.parse(violation != "")
	switch {
	case violation != "":
		return e, &Error{Type: "modify", Condition: "policy-violation", Text: violation}
	case err != nil:
		e, _ = r.parse(true) // parse only the opening tag; e is nil if that tag is invalid too
		return e, &Error{Type: "modify", Condition: "bad-request", Text: fmt.Sprintf("%.200v", err)}
	case e.Space == NSStream && e.Name == "error":
		return nil, parseStreamError(e)
	}
	return e, nil
}

// parse decodes the buffered stanza, or only its first tag.
func (r *Reader) parse(firstTag bool) (*Element, error) {
	d := xml.NewDecoder(io.MultiReader(bytes.NewReader(r.header), bytes.NewReader(r.buf)))
	if _, err := d.Token(); err != nil {
		return nil, err
	}
	token, err := d.Token()
	start, ok := token.(xml.StartElement)
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, errors.New("expected an element")
	case firstTag:
		return newElement(start), nil
	}
	return parseElement(d, start)
}

func parseElement(d *xml.Decoder, start xml.StartElement) (*Element, error) {
	e := newElement(start)
	var text strings.Builder
	for {
		token, err := d.Token()
		if err != nil {
			return nil, err
		}
		switch t := token.(type) {
		case xml.CharData:
			text.Write(t)
		case xml.StartElement:
			child, err := parseElement(d, t)
			if err != nil {
				return nil, err
			}
			e.Add(child)
		case xml.EndElement:
			e.Text = text.String()
			return e, nil
		}
	}
}

func newElement(start xml.StartElement) *Element {
	e := &Element{Space: start.Name.Space, Name: start.Name.Local}
	if e.Space == "jabber:client" || e.Space == "jabber:server" { // some servers forward the sender's namespace
		e.Space = NSComponent
	}
	for _, a := range start.Attr {
		if a.Name.Space == "" && a.Name.Local != "xmlns" {
			e.Attrs = append(e.Attrs, Attr{a.Name.Local, a.Value})
		}
	}
	return e
}

// markup classifies the XML constructs that start with "<".
type markup int

const (
	startTag markup = iota
	endTag
	emptyTag
	cdata
)

var (
	errStrayText  = &StreamError{Condition: "not-well-formed", Text: "text outside a stanza"}
	errRestricted = &StreamError{Condition: "restricted-xml", Text: "DTDs, comments and processing instructions are not allowed"}
)

// skipSpace empties the buffer and discards any whitespace before the next stanza. Servers send whitespace as a keepalive.
func (r *Reader) skipSpace() error {
	r.buf, r.size = r.buf[:0], 0
	for {
		switch b, err := r.in.ReadByte(); {
		case err != nil:
			return err
		case b == '<':
			return r.in.UnreadByte()
		case b != ' ' && b != '\t' && b != '\r' && b != '\n':
			return errStrayText
		}
	}
}

// next reads one byte of a stanza. The byte is buffered only if the stanza is still within the size limit.
func (r *Reader) next() (byte, error) {
	b, err := r.in.ReadByte()
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	r.size++
	if r.size <= r.maxSize {
		r.buf = append(r.buf, b)
	}
	return b, err
}

// scanMarkup reads through the end of the next tag or CDATA section.
func (r *Reader) scanMarkup() (kind markup, err error) {
	var b byte
	for b != '<' {
		if b, err = r.next(); err != nil {
			return 0, err
		}
	}
	switch b, err = r.next(); {
	case err != nil:
		return 0, err
	case b == '?':
		return 0, errRestricted
	case b == '!':
		return cdata, r.scanCDATA()
	case b == '/':
		kind = endTag
	}
	for quote := byte(0); ; {
		previous := b
		switch b, err = r.next(); {
		case err != nil:
			return 0, err
		case quote != 0:
			if b == quote {
				quote = 0
			}
		case b == '\'' || b == '"':
			quote = b
		case b == '>' && previous == '/' && kind == startTag:
			return emptyTag, nil
		case b == '>':
			return kind, nil
		}
	}
}

// scanCDATA reads what follows "<!".
func (r *Reader) scanCDATA() error {
	for _, want := range []byte("[CDATA[") {
		if b, err := r.next(); err != nil {
			return err
		} else if b != want {
			return errRestricted
		}
	}
	for brackets := 0; ; {
		switch b, err := r.next(); {
		case err != nil:
			return err
		case b == '>' && brackets >= 2:
			return nil
		case b == ']':
			brackets++
		default:
			brackets = 0
		}
	}
}
