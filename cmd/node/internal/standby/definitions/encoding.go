package definitions

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"unicode/utf8"

	"github.com/warrenmq/warren/broker/auth"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cluster/meta"
	"github.com/warrenmq/warren/cmd/node/internal/replicacount"
	"github.com/warrenmq/warren/internal/broker/standby/round"
	"github.com/warrenmq/warren/internal/varint"
)

// version is the first byte of the data. The counters and the objects of the topology follow, each with its length, and then the lists of
// users with their limits, permissions and topic permissions.
// In versionWithCounts, which a primary sends from level 7, the replica counts of the queues' groups come last.
const version, versionWithCounts = 1, 2

// encode returns the data, and the offset at which the counters end.
func encode(e meta.Export) (data []byte, counters int) {
	data = appendBytes([]byte{version}, e.Counters)
	counters = len(data)
	data = appendBytes(data, e.Objects)
	data = varint.AppendList(data, e.Access.Users, func(u *auth.User, b []byte) []byte {
		b = appendBytes(appendTexts(b, u.Name, u.HashingAlgorithm), u.PasswordHash)
		b = appendTexts(binary.AppendUvarint(b, uint64(len(u.Tags))), u.Tags...)
		limits := e.Access.Limits[u.Name]
		b = binary.AppendUvarint(b, uint64(len(limits)))
		for _, name := range slices.Sorted(maps.Keys(limits)) {
			b = binary.AppendVarint(appendTexts(b, name), limits[name])
		}
		return b
	})
	data = varint.AppendList(data, e.Access.Permissions, func(p *auth.Permission, b []byte) []byte {
		return appendTexts(b, p.User, p.VHost, p.Configure, p.Write, p.Read)
	})
	return varint.AppendList(data, e.Access.Topics, func(p *auth.TopicPermission, b []byte) []byte {
		return appendTexts(b, p.User, p.VHost, p.Exchange, p.Write, p.Read)
	}), counters
}

// withCounts turns the result of encode into versionWithCounts.
func withCounts(data []byte, counts replicacount.ByGroup) []byte {
	data[0] = versionWithCounts
	return appendCounts(data, counts)
}

func appendCounts(dst []byte, counts replicacount.ByGroup) []byte {
	return varint.AppendList(dst, slices.Sorted(maps.Keys(counts)), func(group *uint64, b []byte) []byte {
		return varint.AppendUvarints(b, *group, uint64(counts[*group]))
	})
}

func readCounts(r *varint.Reader) replicacount.ByGroup {
	counts := make(replicacount.ByGroup)
	for range r.Count(2) {
		group := r.Uvarint()
		counts[group] = int(min(r.Uvarint(), meta.MaxReplicas))
	}
	return counts
}

func appendBytes(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

func appendTexts(dst []byte, texts ...string) []byte {
	for _, text := range texts {
		dst = varint.AppendString(dst, text)
	}
	return dst
}

// decode reads untrusted data. The results do not refer to it. The counts are nil if the primary has sent none.
func decode(data []byte) (t *topology.Topology, access meta.Access, counts replicacount.ByGroup, err error) {
	r := new(varint.NewReader(data))
	v := r.Byte()
	if !r.Failed() && v != version && v != versionWithCounts {
		return nil, access, nil, fmt.Errorf("%w: the definitions have format %d, but this node supports format %d; upgrade the standby",
			round.ErrMalformed, v, versionWithCounts)
	}
	counters, objects := r.Bytes(), r.Bytes()
	if access = readAccess(r); v == versionWithCounts {
		counts = readCounts(r)
	}
	if !r.Done() {
		return nil, access, nil, fmt.Errorf("%w: the definitions are incomplete or have invalid users", round.ErrMalformed)
	}
	if t, err = topology.RestoreTopology(slices.Concat(counters, objects)); err != nil {
		return nil, access, nil, fmt.Errorf("%w: %w", round.ErrMalformed, err)
	}
	return t, access, counts, nil
}

func readAccess(r *varint.Reader) meta.Access {
	const fields = 5 // of each kind of element, and each field takes at least a byte
	a := meta.Access{Limits: make(map[string]map[string]int64)}
	previous := ""
	a.Users = varint.ReadList(r, fields, func(r *varint.Reader) auth.User {
		u := auth.User{Name: readText(r), HashingAlgorithm: readText(r), PasswordHash: slices.Clone(r.Bytes())}
		if u.Name <= previous { // the users are sorted, so this refuses duplicates and the empty name
			r.Fail()
		}
		previous, u.Tags = u.Name, varint.ReadList(r, 1, readText)
		for range r.Count(2) {
			if a.Limits[u.Name] == nil {
				a.Limits[u.Name] = make(map[string]int64)
			}
			name := readText(r)
			a.Limits[u.Name][name] = r.Varint()
		}
		return u
	})
	a.Permissions = varint.ReadList(r, fields, func(r *varint.Reader) auth.Permission {
		return auth.Permission{User: readText(r), VHost: readText(r), Configure: readText(r), Write: readText(r), Read: readText(r)}
	})
	a.Topics = varint.ReadList(r, fields, func(r *varint.Reader) auth.TopicPermission {
		return auth.TopicPermission{User: readText(r), VHost: readText(r), Exchange: readText(r), Write: readText(r), Read: readText(r)}
	})
	return a
}

// readText refuses invalid UTF-8, which the meta group cannot encode in a log entry.
func readText(r *varint.Reader) string {
	b := r.Bytes()
	if !utf8.Valid(b) {
		r.Fail()
	}
	return string(b)
}
