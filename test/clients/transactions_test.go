//go:build long

package clients

import "testing"

func TestTransactionsExample(t *testing.T) { runPikaExample(t, "docs/use/transactions.md") }
