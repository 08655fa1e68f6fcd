package metrics

import rtm "runtime/metrics"

// memory serves /metrics/memory-breakdown. It reports the Go runtime's memory classes under the closest RabbitMQ names. The classes add up
// to the total memory use.
func (s *Server) memory(f *Families) {
	f.identity(s.cfg.Identity(), "memory-breakdown")
	samples := []rtm.Sample{
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/unused:bytes"},
		{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/memory/classes/total:bytes"},
	}
	rtm.Read(samples)
	size := func(i int) float64 { return float64(samples[i].Value.Uint64()) }
	f.Gauge("rabbitmq_memory_binary_heap_bytes", "Memory used by objects on the Go heap.", size(0))
	f.Gauge("rabbitmq_memory_runtime_allocated_unused_bytes", "Heap memory that is reserved for objects but not in use.", size(1))
	f.Gauge("rabbitmq_memory_runtime_reserved_unallocated_bytes", "Free heap memory that has not been returned to the operating system yet.", size(2))
	f.Gauge("rabbitmq_memory_other_system_bytes", "Memory used by goroutine stacks and the Go runtime.", size(4)-size(3)-size(2)-size(1)-size(0))
}
