// Command watermill is the test script for Watermill's AMQP package. Every case checks that all jobs are done. It reports results in the
// line protocol of test/script, and is a separate module so that Warren does not depend on Watermill.
//
// usage: watermill PHASE ADDR ADDR...
package main

import (
	"errors"
	"fmt"
	"os"
	"time"

	amqp091 "github.com/rabbitmq/amqp091-go"
)

type testCase struct {
	name string
	run  func(addrs []string) error
}

var phases = map[string][]testCase{
	"features": {{"closes_cleanly", closesCleanly}, {"continues_after_a_slow_job", continuesAfterSlowJob}},
	"recovery": {{"recovers_when_its_node_is_killed", recovers}},
}

func main() {
	if len(os.Args) < 4 || phases[os.Args[1]] == nil {
		fmt.Fprintln(os.Stderr, "usage: watermill features|recovery ADDR ADDR...")
		os.Exit(2)
	}
	code := 0
	for _, c := range phases[os.Args[1]] {
		if err := c.run(os.Args[2:]); err != nil {
			code = 1
			fmt.Printf("FAIL %s: %q\n", c.name, err)
		} else {
			fmt.Printf("ok %s\n", c.name)
		}
	}
	os.Exit(code)
}

// Close deadlocks if the broker closes the socket before the library has processed close-ok. That is a race, so the case repeats.
func closesCleanly(addrs []string) error {
	for round := range 25 {
		j, err := startJobs(addrs, nil, func(int) {})
		if err == nil {
			err = j.finish(3)
		}
		if err != nil {
			return fmt.Errorf("round %d: %w", round, err)
		}
	}
	return nil
}

func continuesAfterSlowJob(addrs []string) error {
	slow := true
	j, err := startJobs(addrs, amqp091.Table{"x-consumer-timeout": 2000}, func(id int) {
		if id == 2 && slow {
			slow = false
			time.Sleep(5 * time.Second)
		}
	})
	if err != nil {
		return err
	}
	return j.finish(10)
}

// Watermill accepts only one address, so it recovers when the killed node restarts.
func recovers(addrs []string) error {
	j, err := startJobs(addrs, nil, func(int) { time.Sleep(10 * time.Millisecond) })
	if err != nil {
		return err
	}
	first := j.subscriber.Connection()
	if err := errors.Join(j.send(5), j.awaitDone()); err != nil {
		return err
	}
	fmt.Println("at running")
	for !first.IsClosed() {
		if err := j.send(1); err != nil {
			return err
		}
		time.Sleep(20 * time.Millisecond)
	}
	return j.finish(20)
}
