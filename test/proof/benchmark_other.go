//go:build !linux

package main

import (
	"context"
	"errors"
)

func benchmark(context.Context, *run) error { return errors.New("the benchmark runs only on Linux") }
