package stanza

import "io"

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
