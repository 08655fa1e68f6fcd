package ctl

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

const (
	progressEvery = 500 * time.Millisecond
	progressWidth = 40
)

// isTerminal reports whether stream is a terminal. Progress is shown only on terminals.
func isTerminal(stream any) bool {
	f, ok := stream.(*os.File)
	if !ok {
		return false
	}
	_, _, ok = terminalSize(f)
	return ok
}

// showProgress polls count and draws a progress bar. The bar is empty at count's first value, and full at that value plus the argument all.
// Call done to remove the bar.
func (c *call) showProgress(what string, count func() (int, error), all int) (done func()) {
	if all <= 0 || c.terse() || c.machineReadable() || !isTerminal(c.Err) {
		return func() {}
	}
	begin, err := count()
	if err != nil {
		return func() {}
	}
	ended := make(chan struct{})
	var showing sync.WaitGroup
	showing.Go(func() {
		fmt.Fprint(c.Err, "\r"+bar(what, 0, all))
		tick := time.NewTicker(progressEvery)
		defer tick.Stop()
		for {
			select {
			case <-ended:
				fmt.Fprint(c.Err, "\r\x1b[K")
				return
			case <-tick.C:
				if n, err := count(); err == nil {
					fmt.Fprint(c.Err, "\r"+bar(what, n-begin, all))
				}
			}
		}
	})
	return func() {
		close(ended)
		showing.Wait()
	}
}

// bar renders a progress bar.
func bar(what string, done, all int) string {
	done = min(max(done, 0), all)
	full := progressWidth * done / all
	return fmt.Sprintf("%s [%s%s] %d of %d", what, strings.Repeat("#", full), strings.Repeat(".", progressWidth-full), done, all)
}
