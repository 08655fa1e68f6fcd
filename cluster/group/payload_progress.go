package group

import (
	"encoding/binary"
	"fmt"

	"github.com/hashicorp/raft"
)

// keyPayloadProgress is the stable store key for a payloadProgress. Older releases ignore it.
var keyPayloadProgress = []byte("PayloadProgress")

// payloadProgress says how far a replica has received the message bodies that accompany a snapshot.
type payloadProgress struct {
	term     uint64 // of the last leader that sent bodies
	received uint64 // log index up to which all bodies are durable, except those that a leader omitted
}

func loadPayloadProgress(stable raft.StableStore) (payloadProgress, error) {
	b, err := stable.Get(keyPayloadProgress)
	if err != nil && err.Error() != errNotFound {
		return payloadProgress{}, fmt.Errorf("read the progress of the snapshot transfer: %w", err)
	}
	if len(b) != 16 {
		return payloadProgress{}, nil // no transfer has been recorded
	}
	return payloadProgress{term: binary.BigEndian.Uint64(b), received: binary.BigEndian.Uint64(b[8:])}, nil
}

func (p payloadProgress) store(stable raft.StableStore) error {
	b := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, p.term), p.received)
	if err := stable.Set(keyPayloadProgress, b); err != nil {
		return fmt.Errorf("store the progress of the snapshot transfer: %w", err)
	}
	return nil
}
