// Package manifest defines the object that describes a tiered stream in the bucket, so that its remote messages can be restored without
// the cluster.
//
// A manifest does not list the stream's objects. Their keys hold their ranges, sizes and checksums, so a listing is enough to order and
// verify them, and a manifest has the same size however long the stream is. Decode treats its input as untrusted.
package manifest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"strconv"
	"strings"
)

const (
	// MaxBytes is the largest size of an encoded manifest.
	MaxBytes = 64 << 10
	// MaxSeq is the highest sequence number in a manifest. It leaves a restored stream room for further recovery epochs.
	MaxSeq = 4000 << 44
	// MaxFormerClusters limits the listings that one manifest can cause.
	MaxFormerClusters = 64

	format       = 1
	maxNameBytes = 1024
	folder       = "manifests"
	extension    = ".json"
)

// Manifest describes one stream.
type Manifest struct {
	VHost     string         `json:"vhost"`
	Name      string         `json:"name"`
	Arguments map[string]any `json:"arguments,omitempty"` // as declared; only strings, numbers and booleans
	Settings  Settings       `json:"settings"`

	// First and Last are the sequence numbers of the stream's first message and of its last remote one. An offset is one less.
	First   uint64 `json:"first"`
	Last    uint64 `json:"last"`
	Objects int    `json:"objects"` // the number of objects from First to Last
	// FormerClusters lists the other cluster IDs below which the stream has objects.
	FormerClusters []string `json:"former_clusters,omitempty"`
}

// Settings are a stream's effective limits, under their policy keys.
type Settings struct {
	MaxAge        string `json:"max-age,omitempty"`
	MaxBytes      *int64 `json:"max-length-bytes,omitempty"`
	SegmentBytes  *int64 `json:"stream-max-segment-size-bytes,omitempty"`
	LocalMaxAge   string `json:"local-max-age,omitempty"`
	LocalMaxBytes *int64 `json:"local-max-length-bytes,omitempty"`
}

// envelope is the stored form.
type envelope struct {
	Format int             `json:"format"`
	CRC    uint32          `json:"crc32"` // of the bytes of Stream
	Stream json.RawMessage `json:"stream"`
}

// Encode returns the content of the manifest's object. Equal manifests have the same content.
func (m *Manifest) Encode() ([]byte, error) {
	stream, err := json.Marshal(m)
	if err != nil {
		return nil, err
	}
	return json.Marshal(envelope{format, crc32.ChecksumIEEE(stream), stream})
}

// Decode parses and checks the content of a manifest's object.
func Decode(content []byte) (m Manifest, err error) {
	if len(content) > MaxBytes {
		return m, fmt.Errorf("the manifest is larger than %d bytes", MaxBytes)
	}
	var e envelope
	switch err := json.Unmarshal(content, &e); {
	case err != nil:
		return m, fmt.Errorf("the manifest is corrupt: %w", err)
	case e.Format != format:
		return m, fmt.Errorf("the manifest has format %d, and this version reads format %d", e.Format, format)
	case crc32.ChecksumIEEE(e.Stream) != e.CRC:
		return m, errors.New("the manifest does not match its checksum")
	}
	decoder := json.NewDecoder(bytes.NewReader(e.Stream))
	decoder.UseNumber() // large integers must not be rounded
	if err = decoder.Decode(&m); err == nil {
		err = m.check()
	}
	if err != nil {
		return Manifest{}, fmt.Errorf("the manifest is invalid: %w", err)
	}
	return m, nil
}

func (m *Manifest) check() error {
	switch {
	case m.VHost == "" || m.Name == "" || len(m.VHost) > maxNameBytes || len(m.Name) > maxNameBytes:
		return errors.New("a name is empty or too long")
	case m.First == 0 || m.First > m.Last || m.Last > MaxSeq || m.Objects < 0:
		return fmt.Errorf("it has %d objects from sequence number %d to %d", m.Objects, m.First, m.Last)
	case len(m.FormerClusters) > MaxFormerClusters:
		return fmt.Errorf("it has more than %d former cluster IDs", MaxFormerClusters)
	}
	for _, id := range m.FormerClusters {
		if id == "" || strings.ContainsAny(id, "/.") {
			return fmt.Errorf("%.64q is not a cluster ID", id)
		}
	}
	for name, value := range m.Arguments {
		switch value.(type) {
		case string, bool, json.Number:
		default:
			return fmt.Errorf("the argument %.64q is not a string, a number or a boolean", name)
		}
	}
	return nil
}

// Location identifies a stream in a bucket.
type Location struct {
	Cluster       string
	Group, Stream uint64
}

// ClusterPrefix returns the start of the keys of a cluster's manifests. They are not beside the streams' objects, where 0.4.0 would count
// them as orphans.
func ClusterPrefix(cluster string) string { return cluster + "/" + folder + "/" }

// Prefix returns the start of the keys of a group's manifests.
func Prefix(cluster string, group uint64) string {
	return fmt.Sprintf("%s%d/", ClusterPrefix(cluster), group)
}

// Key returns the key of the stream's manifest.
func (l Location) Key() string {
	return Prefix(l.Cluster, l.Group) + strconv.FormatUint(l.Stream, 10) + extension
}

// ParseKey returns the stream whose manifest has the given key.
func ParseKey(key string) (l Location, ok bool) {
	parts := strings.SplitN(strings.TrimSuffix(key, extension), "/", 4)
	if len(parts) != 4 || parts[0] == "" || parts[1] != folder {
		return l, false
	}
	group, groupErr := strconv.ParseUint(parts[2], 10, 64)
	stream, streamErr := strconv.ParseUint(parts[3], 10, 64)
	l = Location{parts[0], group, stream}
	return l, groupErr == nil && streamErr == nil && l.Key() == key
}
