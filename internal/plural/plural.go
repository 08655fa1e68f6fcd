// Package plural writes counts in English. The package is pure.
package plural

import "fmt"

// Count returns a text such as "1 queue" or "2 queues". It forms the plural by appending "s".
func Count[N int | uint64](n N, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
