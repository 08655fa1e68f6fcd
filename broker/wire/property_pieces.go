package wire

import (
	"encoding/binary"
	"math/bits"
	"slices"
)

// PropertyPieces holds encoded properties, split up for editing. The headers, reply-to and expiration can be changed. Everything else is
// preserved byte for byte.
type PropertyPieces struct {
	Headers    []Entry
	ReplyTo    []byte // length-prefixed string; nil if absent
	Expiration []byte // length-prefixed string; nil if absent

	flags      PropertyFlags
	before     []byte // the encoded content-type and content-encoding properties
	between    []byte // the encoded properties from delivery-mode through correlation-id
	trailing   []byte // the encoded properties from message-id through cluster-id
	hadHeaders bool   // whether the input had a headers table, possibly empty
}

// SplitProperties splits encoded properties. The result points into raw.
func SplitProperties(raw []byte) (PropertyPieces, error) {
	view, err := ViewProperties(raw)
	if err != nil {
		return PropertyPieces{}, err
	}
	p := PropertyPieces{flags: view.Present}
	rest := raw[2:] // raw is validated, so the reads below are in bounds
	take := func(size int) []byte {
		piece := rest[:size:size]
		rest = rest[size:]
		return piece
	}
	texts := func(flags ...PropertyFlags) (size int) {
		for _, f := range flags {
			if p.flags&f != 0 {
				size += 1 + int(rest[size])
			}
		}
		return size
	}
	p.before = take(texts(HasContentType, HasContentEncoding))
	if p.flags&HasHeaders != 0 {
		p.hadHeaders = true
		p.Headers = splitEntries(take(len(view.Headers)))
	}
	between := rest
	take(bits.OnesCount16(uint16(p.flags & (HasDeliveryMode | HasPriority)))) // one octet each
	take(texts(HasCorrelationID))
	p.between = between[:len(between)-len(rest)]
	if p.flags&HasReplyTo != 0 {
		p.ReplyTo = take(texts(HasReplyTo))
	}
	if p.flags&HasExpiration != 0 {
		p.Expiration = take(texts(HasExpiration))
	}
	p.trailing = rest
	return p, nil
}

// Join appends the reassembled properties. It fails if a header name exceeds 255 bytes or there are too many headers.
func (p *PropertyPieces) Join(dst []byte) ([]byte, error) {
	flags := p.flags &^ (HasHeaders | HasReplyTo | HasExpiration)
	if p.hadHeaders || len(p.Headers) > 0 {
		flags |= HasHeaders
	}
	if p.ReplyTo != nil {
		flags |= HasReplyTo
	}
	if p.Expiration != nil {
		flags |= HasExpiration
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(flags))
	dst = append(dst, p.before...)
	if flags&HasHeaders != 0 {
		start := len(dst)
		var err error
		if dst, err = joinEntries(dst, p.Headers); err == nil {
			err = checkWrittenHeaders(dst[start:], len(p.Headers))
		}
		if err != nil {
			return nil, err
		}
	}
	dst = append(dst, p.between...)
	dst = append(dst, p.ReplyTo...)
	dst = append(dst, p.Expiration...)
	return append(dst, p.trailing...), nil
}

// SetHeader updates an existing header in place, or appends a new header. The value must include its type tag.
func (p *PropertyPieces) SetHeader(key string, value []byte) {
	for i := range p.Headers {
		if p.Headers[i].Key == key {
			p.Headers[i].Value = value
			return
		}
	}
	p.Headers = append(p.Headers, Entry{Key: key, Value: value})
}

// DropHeader removes every occurrence of a header.
func (p *PropertyPieces) DropHeader(key string) {
	p.Headers = slices.DeleteFunc(p.Headers, func(e Entry) bool { return e.Key == key })
}
