package origin

import (
	"bytes"
	"encoding/binary"
	"time"

	"github.com/warrenmq/warren/broker/wire"
)

// AppendTime names the header, or AMQP 1.0 annotation, with the time at which a stream stored the message, in Unix milliseconds. The time
// tells the message from an equal one that gets the same offset after the stream has gone back. A connection gets the header only if its
// client property of the same name is true.
const AppendTime = "x-warren-append-time"

// WithAppendTime adds the AppendTime header for a time in Unix nanoseconds. If there is no room for it, it returns properties unchanged.
func WithAppendTime(properties []byte, at int64) []byte {
	return edit(properties, func(p *wire.PropertyPieces) {
		p.SetHeader(AppendTime, binary.BigEndian.AppendUint64([]byte{'l'}, uint64(at/int64(time.Millisecond))))
	})
}

// WithoutAppendTime removes the AppendTime header, if there is one.
func WithoutAppendTime(properties []byte) []byte {
	if !bytes.Contains(properties, []byte(AppendTime)) {
		return properties
	}
	return edit(properties, func(p *wire.PropertyPieces) { p.DropHeader(AppendTime) })
}

func edit(properties []byte, change func(*wire.PropertyPieces)) []byte {
	p, err := wire.SplitProperties(properties)
	if err != nil {
		return properties
	}
	change(&p)
	const entryBytes = 64
	edited, err := p.Join(make([]byte, 0, len(properties)+entryBytes))
	if err != nil {
		return properties
	}
	return edited
}
