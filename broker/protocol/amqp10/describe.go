package amqp10

import (
	"encoding/hex"
	"fmt"
	"maps"
	"slices"

	"github.com/warrenmq/warren/broker/core"
	"github.com/warrenmq/warren/broker/wire10"
	"github.com/warrenmq/warren/internal/xslices"
)

// Sessions implements core.SessionLister.
func (c *conn) Sessions() (list []core.SessionInfo) {
	c.mu.Lock()
	sessions := slices.Collect(maps.Values(c.sessions))
	c.mu.Unlock()
	for _, s := range sessions {
		if i, ok := s.describe(); ok {
			list = append(list, i)
		}
	}
	return list
}

// describe returns the session's entry in a listing. It returns false if the session has ended.
func (s *session) describe() (core.SessionInfo, bool) {
	s.mu.Lock()
	i := core.SessionInfo{
		Channel: s.channel, HandleMax: s.handleMax, NextIncomingID: s.nextIncomingID, IncomingWindow: s.incomingWindow,
		NextOutgoingID: s.nextOutgoingID, RemoteIncomingWindow: s.remoteIncomingWindow, RemoteOutgoingWindow: s.remoteOutgoingWindow,
		OutgoingUnsettled: s.unsettled.Len(),
	}
	links, ended := slices.Collect(maps.Values(s.links)), s.ended
	s.mu.Unlock()
	for _, l := range links {
		switch info, attached := l.info(); {
		case !attached:
		case l.attach.Role == wire10.Sender:
			i.Incoming = append(i.Incoming, info)
		default:
			i.Outgoing = append(i.Outgoing, info)
		}
	}
	return i, !ended
}

var settleModeNames = map[wire10.SenderSettleMode]string{wire10.SenderUnsettled: "unsettled", wire10.SenderSettled: "settled", wire10.SenderMixed: "mixed"}

// info describes a link based on the server's attach frame. An endpoint can add details by implementing describe(*core.LinkInfo). That
// method may be called from any goroutine, without session.mu held.
func (l *link) info() (i core.LinkInfo, attached bool) {
	l.s.mu.Lock()
	i = core.LinkInfo{Handle: l.handle, Name: l.name, DeliveryCount: l.deliveryCount, Credit: l.credit, Unconfirmed: l.unfinished}
	attached = !l.detached
	l.s.mu.Unlock()
	if !attached {
		return i, false
	}
	reply := l.reply
	i.SettleMode, i.MaxMessageSize = settleModeNames[reply.SenderSettleMode], reply.MaxMessageSize
	if l.attach.Role == wire10.Receiver {
		i.MaxMessageSize = l.attach.MaxMessageSize
		if reply.Source != nil {
			i.Address, i.Filters = reply.Source.Address.Value, listFilters(reply.Source.Filter)
		}
	} else if reply.Target != nil {
		i.Address = reply.Target.Address.Value
	}
	if e := l.endpoint(); e != nil {
		e.describe(&i)
	}
	return i, true
}

func listFilters(set wire10.Map) (list []core.LinkFilter) {
	for _, e := range set {
		f := core.LinkFilter{Name: fmt.Sprint(e.Key), Descriptor: fmt.Sprint(e.Key), Value: listedValue(e.Value)}
		if d, ok := e.Value.(wire10.Described); ok {
			f.Descriptor = listedValue(d.Descriptor)
		}
		list = append(list, f)
	}
	return list
}

// listedValue converts an AMQP 1.0 filter value to plain Go types, for display in a link listing (core.LinkFilter).
func listedValue(value any) any {
	switch v := value.(type) {
	case nil, bool, string, int8, int16, int32, int64, uint8, uint16, uint32, uint64, float32, float64:
		return v
	case wire10.Timestamp:
		return int64(v)
	case []byte:
		return "0x" + hex.EncodeToString(v)
	case wire10.Described:
		return listedValue(v.Value)
	case wire10.Array:
		return listedValue(wire10.List(v.Items))
	case wire10.List:
		return xslices.Map(v, listedValue)
	case wire10.Map:
		m := make(map[string]any, len(v))
		for _, e := range v {
			m[fmt.Sprint(e.Key)] = listedValue(e.Value)
		}
		return m
	}
	return fmt.Sprint(value)
}
