package standbyapi

import (
	"context"
	"fmt"
	"time"

	"github.com/warrenmq/warren/broker/management/internal/api"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// BackupCheck keeps a backup of a standby from passing for a current and complete one.
type BackupCheck struct {
	Operator standby.Operator // if nil, the cluster is no standby
}

// Check refuses a backup of a standby that has no recovery point, unless allowIncomplete is set. It adds a warning to the response if the
// backup is incomplete or out of date.
func (c BackupCheck) Check(ctx context.Context, allowIncomplete bool) error {
	if c.Operator == nil {
		return nil
	}
	s, err := c.Operator.Status(ctx)
	incomplete := "this cluster is a standby whose first copy is incomplete, so its backup lacks messages and definitions"
	if s.RecoveryPointGivenUp {
		incomplete = "this cluster is a standby that has given up its recovery point to catch up, so its backup lacks messages"
	}
	switch {
	case err != nil:
		return toHTTP(err)
	case s.Role != string(pair.Standby):
	case s.RecoveryPoint == nil && !allowIncomplete:
		return toHTTP(standby.Conflict("%s; back up the primary, wait for the copy, or use --allow-incomplete", incomplete))
	case s.RecoveryPoint == nil:
		api.Warn(ctx, incomplete)
	case s.State == standby.Lagging || s.State == standby.Stopped:
		api.Warn(ctx, fmt.Sprintf("this cluster is a standby in the state %s, so its backup can lack everything after its recovery point, %s",
			s.State, s.RecoveryPoint.Format(time.RFC3339)))
	}
	return nil
}
