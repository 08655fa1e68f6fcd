package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/warrenmq/warren/test/cluster"
)

// segmentAge selects the segment to corrupt.
type segmentAge struct {
	name    string
	message uint64 // message to corrupt; ignored for the oldest segment, which is corrupted at its midpoint
	past    int    // number of messages to consume to get past the corruption
}

var (
	oldestSegment = segmentAge{name: "oldest", past: flipMessages / 2}
	middleSegment = segmentAge{name: "middle", message: 80_001, past: 90_000}
	openSegment   = segmentAge{name: "open", message: 140_001, past: 145_000}
)

// flip inverts one bit in a segment file. It writes in place, so that the running node sees the change.
func flip(n *cluster.Node, age segmentAge) (where string, err error) {
	path, at, err := aim(n, age)
	if err != nil {
		return "", fmt.Errorf("find the %s segment of %s: %w", age.name, n.Name, err)
	}
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return "", fmt.Errorf("damage a segment: %w", err)
	}
	b := make([]byte, 1)
	if _, err = f.ReadAt(b, at); err == nil {
		b[0] ^= 0x10
		_, err = f.WriteAt(b, at)
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return "", fmt.Errorf("damage a segment: %w", err)
	}
	return fmt.Sprintf("%s at %d", filepath.Base(path), at), nil
}

// aim finds the segment file and offset of the byte to corrupt. It checks that the segment is of the kind that age selects.
func aim(n *cluster.Node, age segmentAge) (path string, at int64, err error) {
	segments, err := filepath.Glob(filepath.Join(n.Dir, "log", "*.seg")) // the oldest first
	if err != nil || len(segments) < 3 {
		return "", 0, errors.Join(fmt.Errorf("there are %d segments", len(segments)), err)
	}
	if age == oldestSegment {
		info, err := os.Stat(segments[0])
		if err != nil {
			return "", 0, err
		}
		return segments[0], info.Size() / 2, nil
	}
	for _, path := range segments[1:] {
		content, err := os.ReadFile(path)
		if err != nil {
			return "", 0, err
		}
		at := bodyAt(content, age.message)
		if at < 0 {
			continue
		}
		if newest := bodyAt(content, flipMessages-1) >= 0; newest != (age == openSegment) {
			return "", 0, fmt.Errorf("message %d is in %s, which is not that one", age.message, filepath.Base(path))
		}
		return path, int64(at + flipBody/2), nil
	}
	return "", 0, fmt.Errorf("message %d is in none behind the oldest", age.message)
}

// bodyAt searches a segment for the body of the message with the given number. It returns the offset, or -1.
func bodyAt(segment []byte, number uint64) int {
	body := make([]byte, flipBody)
	stamp(body, number)
	return bytes.Index(segment, body)
}
