package standby

import "context"

// Actor is the user on whose behalf a fail-back sends requests to its own node's HTTP API. The audit log names that user.
type Actor struct{ User, From string }

type actorKey struct{}

// WithActor returns a context that carries a.
func WithActor(ctx context.Context, a Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, a)
}

// ActorOf returns the actor of a context. Its User is "" if there is none.
func ActorOf(ctx context.Context) Actor {
	a, _ := ctx.Value(actorKey{}).(Actor)
	return a
}
