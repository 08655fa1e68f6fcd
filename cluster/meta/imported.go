package meta

import (
	"context"

	pb "github.com/warrenmq/warren/proto"
)

// Imported returns the digest of the latest definitions imported at startup by any node, or "" if there was no import.
func (m *Meta) Imported() (digest string) {
	m.fsm.view(func(s *state) { digest = s.imported })
	return digest
}

// SetImported records the digest of the definitions imported at startup, so that no other node imports them again.
func (m *Meta) SetImported(ctx context.Context, digest string) error {
	return m.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Imported{Imported: digest}})
}
