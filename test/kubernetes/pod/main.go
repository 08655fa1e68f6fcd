// Command pod runs in the test pods. Without arguments, it acts as the pause container and keeps the pod's namespaces alive until
// terminated. With addresses as arguments, it prints whether each address is reachable.
package main

import (
	"fmt"
	"net"
	"os"
	"os/signal"
	"sync"
	"syscall"
	"time"
)

// patience is the dial timeout. A blocked dial fails only by timing out, because a NetworkPolicy drops packets silently.
const patience = 3 * time.Second

func main() {
	if len(os.Args) == 1 {
		told := make(chan os.Signal, 1)
		signal.Notify(told, os.Interrupt, syscall.SIGTERM)
		<-told
		return
	}
	addresses := os.Args[1:]
	reached := make([]bool, len(addresses))
	var tries sync.WaitGroup
	for i, address := range addresses {
		tries.Go(func() {
			conn, err := net.DialTimeout("tcp", address, patience)
			if err == nil {
				conn.Close()
			}
			reached[i] = err == nil
		})
	}
	tries.Wait()
	for i, address := range addresses {
		fmt.Println(address, reached[i])
	}
}
