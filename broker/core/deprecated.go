package core

import (
	"context"

	"github.com/warrenmq/warren/broker/confirm"
)

// reservationInContext passes on an outside program's reservation that does not implement confirm.Transferable.
func reservationInContext(ctx context.Context, r confirm.Reservation) context.Context {
	return r.Context(ctx) //lint:ignore SA1019 the program's Publisher looks for the reservation in the context
}
