package mqttstate

import (
	"fmt"

	"github.com/warrenmq/warren/internal/varint"
)

// formatVersion is written at the start of every encoded batch and snapshot.
const formatVersion = 1

// The kinds of commands. The numbers are stored in the log.
const (
	kindOpen uint8 = iota + 1
	kindUpdate
	kindClose
	kindAbort
	kindRemove
	kindRetain
	kindClaim
	kindUnclaim
	kindAbandon
	kindExpire
	kindWillsPublished
	kindRestoreRetained
	kindRestoreSession
	kindRestoreExchanges // a RestoreSession with Exchanges

	kindMoveFlows uint8 = 24

	kindMoveRetained      uint8 = 30
	kindRetainedForwarded uint8 = 31

	kindMirrorSessions uint8 = 40
)

// AppendHeader appends an encoded batch header to buf. The encoded commands must follow the header directly.
func AppendHeader(buf []byte, h Header) []byte {
	c := coder{buf: buf}
	c.header(&h)
	return c.buf
}

// AppendCommand appends an encoded command.
func AppendCommand(buf []byte, command Command) []byte {
	c := coder{buf: buf}
	kind := kindOf(command)
	number(&c, &kind)
	c.command(kind, command)
	return c.buf
}

// DecodeBatch decodes a header and the commands that follow it. The result does not alias buf.
func DecodeBatch(buf []byte) (*Batch, error) {
	c, b := coder{in: varint.NewReader(buf), decoding: true}, new(Batch)
	for c.header(&b.Header); c.in.Len() > 0; {
		var kind uint8
		number(&c, &kind)
		b.Commands = append(b.Commands, c.command(kind, nil))
	}
	if err := c.finish(); err != nil {
		return nil, err
	}
	return b, nil
}

func kindOf(command Command) uint8 {
	switch command := command.(type) {
	case Open:
		return kindOpen
	case Update:
		return kindUpdate
	case MoveFlows:
		return kindMoveFlows
	case Close:
		return kindClose
	case Abort:
		return kindAbort
	case Remove:
		return kindRemove
	case Retain:
		return kindRetain
	case MoveRetained:
		return kindMoveRetained
	case RetainedForwarded:
		return kindRetainedForwarded
	case MirrorSessions:
		return kindMirrorSessions
	case Claim:
		return kindClaim
	case Unclaim:
		return kindUnclaim
	case Abandon:
		return kindAbandon
	case Expire:
		return kindExpire
	case WillsPublished:
		return kindWillsPublished
	case RestoreRetained:
		return kindRestoreRetained
	case RestoreSession:
		if command.Exchanges != nil {
			return kindRestoreExchanges
		}
		return kindRestoreSession
	}
	panic(fmt.Sprintf("mqttstate: cannot encode a command of type %T", command))
}

// command encodes the given command or, when decoding, reads a command of the given kind.
func (c *coder) command(kind uint8, in Command) Command {
	switch kind {
	case kindOpen:
		v, _ := in.(Open)
		c.key(&v.Key)
		text(c, &v.Connection)
		text(c, &v.User)
		c.flag(&v.CleanStart)
		c.flag(&v.IfAbsent)
		number(c, &v.Expiry)
		optional(c, &v.Will, (*coder).will)
		return v
	case kindUpdate:
		v, _ := in.(Update)
		c.update(&v)
		return v
	case kindMoveFlows:
		v, _ := in.(MoveFlows)
		c.key(&v.Key)
		number(c, &v.Generation)
		c.flowLocation(&v.To)
		return v
	case kindClose:
		v, _ := in.(Close)
		c.key(&v.Key)
		number(c, &v.Generation)
		c.flag(&v.DropWill)
		optional(c, &v.Expiry, number)
		return v
	case kindAbort:
		v, _ := in.(Abort)
		c.key(&v.Key)
		text(c, &v.Connection)
		return v
	case kindRemove:
		v, _ := in.(Remove)
		c.key(&v.Key)
		return v
	case kindRetain:
		v, _ := in.(Retain)
		text(c, &v.VHost)
		c.message(&v.Message)
		number(c, &v.Generation)
		return v
	case kindMoveRetained:
		v, _ := in.(MoveRetained)
		number(c, &v.Group)
		number(c, &v.Epoch)
		return v
	case kindRetainedForwarded:
		v, _ := in.(RetainedForwarded)
		number(c, &v.Through)
		return v
	case kindMirrorSessions:
		v, _ := in.(MirrorSessions)
		c.mirrorSessions(&v)
		return v
	case kindClaim:
		v, _ := in.(Claim)
		c.key(&v.Key)
		number(c, &v.Generation)
		text(c, &v.Name)
		text(c, &v.Filter)
		c.delivery(&v.Delivery)
		return v
	case kindUnclaim:
		v, _ := in.(Unclaim)
		text(c, &v.VHost)
		text(c, &v.Name)
		text(c, &v.Filter)
		c.delivery(&v.Delivery)
		return v
	case kindAbandon:
		v, _ := in.(Abandon)
		c.process(&v.Process)
		return v
	case kindExpire:
		return Expire{}
	case kindWillsPublished:
		v, _ := in.(WillsPublished)
		list(c, &v.IDs, number)
		return v
	case kindRestoreRetained:
		v, _ := in.(RestoreRetained)
		c.restoreRetained(&v)
		return v
	case kindRestoreSession, kindRestoreExchanges:
		v, _ := in.(RestoreSession)
		c.restoreSession(&v)
		if kind == kindRestoreExchanges {
			required(c, &v.Exchanges, (*coder).exchanges)
		}
		return v
	}
	c.fail()
	return nil
}

func (c *coder) update(v *Update) {
	c.key(&v.Key)
	number(c, &v.Generation)
	list(c, &v.Receive, (*coder).inbound)
	list(c, &v.Forget, number)
	list(c, &v.Release, (*coder).delivery)
	list(c, &v.Pin, (*coder).pinned)
	list(c, &v.Complete, (*coder).delivery)
	c.delivery(&v.CompleteBelow)
	list(c, &v.Join, (*coder).subscription)
	list(c, &v.Leave, (*coder).subscription)
	c.flag(&v.DropWill)
	c.flag(&v.HasQueue)
}

func (c *coder) version() {
	v := uint8(formatVersion)
	number(c, &v)
	if v != formatVersion {
		c.fail()
	}
}

func (c *coder) header(v *Header) {
	c.version()
	c.time(&v.Now)
	c.process(&v.Process)
	c.id(&v.Seed)
	number(c, &v.Limits.Sessions)
	number(c, &v.Limits.WillBytes)
	number(c, &v.Limits.RetainedMessages)
	number(c, &v.Limits.RetainedBytes)
}

func (c *coder) key(v *Key) {
	text(c, &v.VHost)
	text(c, &v.ClientID)
}

func (c *coder) process(v *Process) {
	text(c, &v.Node)
	number(c, &v.Epoch)
}

func (c *coder) message(v *Message) {
	text(c, &v.Topic)
	number(c, &v.QoS)
	text(c, &v.Payload)
	text(c, &v.Properties)
	number(c, &v.Expiry)
	text(c, &v.ClientID)
}

func (c *coder) will(v *Will) {
	c.message(&v.Message)
	c.flag(&v.Retain)
	number(c, &v.Delay)
	c.flag(&v.InternalUser)
}

func (c *coder) inbound(v *Inbound) {
	number(c, &v.PacketID)
	number(c, &v.Number)
}

func (c *coder) delivery(v *Delivery) {
	number(c, &v.Queue)
	number(c, &v.Seq)
}

func (c *coder) pinned(v *Pinned) {
	c.delivery(&v.Delivery)
	number(c, &v.QoS)
}

func (c *coder) subscription(v *Share) {
	text(c, &v.Name)
	text(c, &v.Filter)
	number(c, &v.Options)
	number(c, &v.ID)
}
