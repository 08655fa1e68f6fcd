// Package gauge converts conditions to the values of metrics.
package gauge

// Of returns 1 if the condition holds, and otherwise 0.
func Of(condition bool) float64 {
	if condition {
		return 1
	}
	return 0
}
