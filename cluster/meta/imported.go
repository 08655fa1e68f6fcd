package meta

import (
	"context"

	pb "github.com/warrenmq/warren/proto"
)

// Imported returns the digest of the latest definitions imported at startup by any node, or "" if there was no import.
func (ls *localState) Imported() (digest string) {
	ls.fsm.view(func(s *state) { digest = s.imported })
	return digest
}

// SetImported records the digest of the definitions imported at startup, so that no other node imports them again.
func (ds *definitionStore) SetImported(ctx context.Context, digest string) error {
	return ds.proposer.change(ctx, &pb.MetaCommand{Body: &pb.MetaCommand_Imported{Imported: digest}})
}
