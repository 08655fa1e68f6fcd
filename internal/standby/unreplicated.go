package standby

import (
	"bytes"
	"slices"
)

// unreplicatedPrefix starts the definitions of a backup that has only the messages that a fenced cluster's standby lacked. It wraps them
// in an array, so that an earlier release of warrenctl rejects the file instead of replacing live queues with it.
const unreplicatedPrefix = `["unreplicated",`

// MarkUnreplicated returns the definitions of a backup with the mark of unreplicated messages.
func MarkUnreplicated(definitions []byte) []byte {
	return slices.Concat([]byte(unreplicatedPrefix), definitions, []byte("]"))
}

// CutUnreplicated returns the definitions of a backup without the mark of MarkUnreplicated, and reports whether they had it.
func CutUnreplicated(definitions []byte) (plain []byte, marked bool) {
	if plain, marked = bytes.CutPrefix(definitions, []byte(unreplicatedPrefix)); marked {
		plain = bytes.TrimSuffix(plain, []byte("]"))
	}
	return plain, marked
}
