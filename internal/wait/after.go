package wait

import "context"

// AfterFunc is like context.AfterFunc, but if f has already started, stop waits until f has returned. Call stop only once.
func AfterFunc(ctx context.Context, f func()) (stop func()) {
	finished := make(chan struct{})
	prevent := context.AfterFunc(ctx, func() {
		defer close(finished)
		f()
	})
	return func() {
		prevented := prevent()
		if !prevented {
			<-finished
		}
	}
}
