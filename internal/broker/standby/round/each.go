package round

import (
	"cmp"
	"sync"
)

// Each runs a step for all groups, at most limit at a time. It returns the error of the first group in the list that has one.
func Each[G any](groups []G, limit int, step func(i int, group G) error) error {
	errs, slots := make([]error, len(groups)), make(chan struct{}, limit)
	var steps sync.WaitGroup
	for i, group := range groups {
		slots <- struct{}{}
		steps.Go(func() { errs[i] = step(i, group); <-slots })
	}
	steps.Wait()
	return cmp.Or(errs...)
}
