package membership

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/hashicorp/memberlist"

	"github.com/warrenmq/warren/internal/wait"
)

// Every gossip announcement of a node carries the node's metadata, in at most memberlist.MetaMaxSize (512) bytes. The encoding starts with
// a version byte. Each field follows as a tag byte, a length byte and a UTF-8 value of that length.
//
// A tag appears at most once. Readers skip unknown tags, so adding a tag normally needs no new version. Raise the version only for a tag
// that older nodes must not ignore.
const metaVersion = 1

const (
	tagClusterID = 1
	tagPeerAddr  = 2
	tagAMQPAddr  = 3
	tagZone      = 4
	tagVersion   = 5
	tagStream    = 6
	tagStreamTLS = 7
	tagGossip    = 8
	tagSeed      = 9
)

var errMeta = errors.New("unreadable node metadata")

// metaField returns the field of m for a tag, or nil for an unknown tag.
func metaField(m *Member, tag byte) *string {
	switch tag {
	case tagClusterID:
		return &m.ClusterID
	case tagPeerAddr:
		return &m.PeerAddr
	case tagAMQPAddr:
		return &m.AMQPAddr
	case tagZone:
		return &m.Zone
	case tagVersion:
		return &m.Version
	case tagStream:
		return &m.StreamAddr
	case tagStreamTLS:
		return &m.StreamTLSAddr
	case tagGossip:
		return &m.GossipAddr
	case tagSeed:
		return &m.seed
	}
	return nil
}

// encodeMeta encodes a member's metadata for gossip. Equal members give equal bytes.
func encodeMeta(m Member) ([]byte, error) {
	b := []byte{metaVersion}
	for tag := byte(tagClusterID); tag <= tagSeed; tag++ {
		field := *metaField(&m, tag)
		if field == "" {
			continue
		}
		if len(field) > 255 {
			return nil, fmt.Errorf("node metadata value %q is %d bytes long; the limit is 255", field, len(field))
		}
		if !printable(field) {
			return nil, fmt.Errorf("node metadata value %q contains unprintable characters", field)
		}
		b = append(b, tag, byte(len(field)))
		b = append(b, field...)
	}
	if len(b) > memberlist.MetaMaxSize {
		return nil, fmt.Errorf("the node's addresses, zone and version total %d bytes; the limit is %d",
			len(b), memberlist.MetaMaxSize)
	}
	return b, nil
}

// encodeOwnMeta encodes this node's metadata. The addresses are complete, because an earlier release would complete them with the first
// gossip address. If the result is too long, the fields that the cluster can work without are left out.
func encodeOwnMeta(self Member) ([]byte, error) {
	m, err := completed(self)
	if err != nil {
		return nil, err
	}
	for _, optional := range []*string{&m.seed, &m.AMQPAddr, &m.StreamTLSAddr, &m.StreamAddr} {
		if b, err := encodeMeta(m); err == nil {
			return b, nil
		}
		*optional = ""
	}
	return encodeMeta(m)
}

// decodeMeta decodes b into m. The decoded strings do not share memory with b.
func decodeMeta(b []byte, m *Member) error {
	if len(b) == 0 || len(b) > memberlist.MetaMaxSize {
		return fmt.Errorf("%w: invalid length of %d bytes", errMeta, len(b))
	}
	if b[0] != metaVersion {
		return fmt.Errorf("%w: it has format version %d, but this node supports version %d", errMeta, b[0], metaVersion)
	}
	var seen [256]bool
	for b = b[1:]; len(b) > 0; {
		if len(b) < 2 || len(b)-2 < int(b[1]) {
			return fmt.Errorf("%w: a field is truncated", errMeta)
		}
		tag, value := b[0], string(b[2:2+int(b[1])])
		b = b[2+len(value):]
		if seen[tag] {
			return fmt.Errorf("%w: duplicate field %d", errMeta, tag)
		}
		seen[tag] = true
		field := metaField(m, tag)
		if field == nil {
			continue
		}
		if !printable(value) {
			return fmt.Errorf("%w: field %d contains unprintable characters", errMeta, tag)
		}
		*field = value
	}
	return nil
}

// printable reports whether s is safe to show in logs and listings. It rejects control characters.
func printable(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
}

// SetStreamAddrs announces where this node accepts clients of the stream protocol, without and with TLS. Each address is host:port, or ""
// for none. Other nodes replace an empty or unspecified host with the host of the gossip address. Nothing changes if the metadata would
// become too large.
func (m *Membership) SetStreamAddrs(plain, secure string) (err error) {
	changed := false
	m.table.update(func(self *Member) {
		next := *self
		next.StreamAddr, next.StreamTLSAddr = plain, secure
		next.ClusterID = strings.Repeat("0", clusterIDBytes) // leave room for the ID, which may come later
		next.seed = ""                                       // see encodeOwnMeta
		_, err = encodeMeta(next)
		changed = err == nil && (self.StreamAddr != plain || self.StreamTLSAddr != secure)
		if changed {
			self.StreamAddr, self.StreamTLSAddr = plain, secure
		}
	})
	if changed {
		wait.Signal(m.announce)
	}
	return err
}
