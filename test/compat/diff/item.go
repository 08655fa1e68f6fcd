package diff

import (
	"encoding/binary"
	"fmt"

	"github.com/warrenmq/warren/broker/wire"
)

// Item is a method received from the broker, with its content if it has any.
type Item struct {
	Method wire.Method
	Raw    []byte // encoded property flags and property list
	Body   []byte

	frames    int    // number of body frames
	header    []byte // a protocol header received instead of a method
	heartbeat bool
	end       bool  // the socket was closed
	fault     error // set if reading stopped at an invalid frame
}

// answer reports whether the item is the response to a synchronous method.
func (it Item) answer() bool {
	switch it.Method.(type) {
	case nil, *wire.BasicDeliver, *wire.BasicReturn, *wire.BasicAck, *wire.BasicNack, *wire.BasicCancel,
		*wire.ConnectionBlocked, *wire.ConnectionUnblocked, *wire.ChannelFlow:
		return false
	}
	return true
}

// Tag returns the delivery tag of basic.deliver or basic.get-ok. It returns 0 for other items.
func (it Item) Tag() uint64 {
	switch m := it.Method.(type) {
	case *wire.BasicDeliver:
		return m.DeliveryTag
	case *wire.BasicGetOk:
		return m.DeliveryTag
	}
	return 0
}

// Queue returns the queue name from a queue.declare-ok.
func (it Item) Queue() string {
	if m, ok := it.Method.(*wire.QueueDeclareOk); ok {
		return m.Queue
	}
	return ""
}

// ConsumerTag returns the consumer tag of a consume-ok or a delivery.
func (it Item) ConsumerTag() string {
	switch m := it.Method.(type) {
	case *wire.BasicConsumeOk:
		return m.ConsumerTag
	case *wire.BasicDeliver:
		return m.ConsumerTag
	}
	return ""
}

// Properties decodes the content's properties.
func (it Item) Properties() P {
	p, err := wire.ParseProperties(it.Raw)
	if err != nil {
		return P{}
	}
	return p
}

// Code returns the reply code of channel.close or connection.close. It returns 0 for other items.
func (it Item) Code() uint16 {
	switch m := it.Method.(type) {
	case *wire.ChannelClose:
		return m.ReplyCode
	case *wire.ConnectionClose:
		return m.ReplyCode
	}
	return 0
}

func (it Item) line(frames, counted bool) string {
	switch {
	case it.header != nil:
		return fmt.Sprintf("header %q %d %d %d %d", it.header[:4], it.header[4], it.header[5], it.header[6], it.header[7])
	case it.fault != nil:
		return "no frame: " + it.fault.Error()
	case it.end:
		return "socket closed"
	case it.heartbeat:
		return "heartbeat"
	case it.Raw == nil:
		return methodText(it.Method)
	}
	line := methodText(it.Method) + propertiesText(it.Raw, counted) + " " + bodyText(it.Body)
	if frames {
		line += fmt.Sprintf(" in %d frames", it.frames)
	}
	return line
}

// parts assembles frames into items.
type parts struct {
	open map[uint16]*Item // incomplete messages, by channel
	size map[uint16]uint64
}

// add consumes a frame. If the frame completes an item, add returns that item.
func (p *parts) add(f wire.Frame) (Item, bool) {
	if p.open == nil {
		p.open, p.size = make(map[uint16]*Item), make(map[uint16]uint64)
	}
	switch f.Type {
	case wire.FrameHeartbeat:
		return Item{heartbeat: true}, true
	case wire.FrameMethod:
		m, err := wire.ParseMethod(f.Payload)
		if err != nil {
			return Item{fault: err, end: true}, true
		}
		switch m.(type) {
		case *wire.BasicDeliver, *wire.BasicReturn, *wire.BasicGetOk:
			p.open[f.Channel] = &Item{Method: m}
			return Item{}, false
		}
		return Item{Method: m}, true
	}
	it := p.open[f.Channel]
	switch {
	case it == nil || (len(f.Payload) < 14 && f.Type == wire.FrameHeader):
		return Item{fault: fmt.Errorf("frame of type %d out of turn", f.Type), end: true}, true
	case f.Type == wire.FrameHeader:
		p.size[f.Channel] = binary.BigEndian.Uint64(f.Payload[4:])
		it.Raw = append([]byte{}, f.Payload[12:]...)
	default:
		it.Body = append(it.Body, f.Payload...)
		it.frames++
	}
	if uint64(len(it.Body)) < p.size[f.Channel] {
		return Item{}, false
	}
	delete(p.open, f.Channel)
	return *it, true
}
