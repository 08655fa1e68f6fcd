package usage

import (
	"github.com/warrenmq/warren/broker/quota"
	pb "github.com/warrenmq/warren/proto"
)

func encode(r quota.Report) *pb.QuotaReport {
	out := new(pb.QuotaReport)
	for t, d := range r.Demand {
		out.Demand = append(out.Demand, &pb.QuotaDemand{Tenant: encodeTenant(t), Messages: encodeRate(d.Messages), Bytes: encodeRate(d.Bytes)})
	}
	for id, stored := range r.Stored {
		group := &pb.QuotaGroup{Group: id}
		for t, bytes := range stored {
			group.Stored = append(group.Stored, &pb.QuotaStored{Tenant: encodeTenant(t), Bytes: bytes})
		}
		out.Groups = append(out.Groups, group)
	}
	return out
}

func decode(in *pb.QuotaReport) quota.Report {
	r := quota.Report{Demand: make(map[quota.Tenant]quota.Demand), Stored: make(map[uint64]map[quota.Tenant]uint64)}
	for _, d := range in.GetDemand() {
		r.Demand[decodeTenant(d.GetTenant())] = quota.Demand{Messages: decodeRate(d.GetMessages()), Bytes: decodeRate(d.GetBytes())}
	}
	for _, group := range in.GetGroups() {
		stored := make(map[quota.Tenant]uint64)
		for _, s := range group.GetStored() {
			stored[decodeTenant(s.GetTenant())] = s.GetBytes()
		}
		r.Stored[group.GetGroup()] = stored
	}
	return r
}

func encodeTenant(t quota.Tenant) *pb.QuotaTenant {
	return &pb.QuotaTenant{User: t.User, Name: []byte(t.Name)}
}

func decodeTenant(t *pb.QuotaTenant) quota.Tenant {
	return quota.Tenant{User: t.GetUser(), Name: string(t.GetName())}
}

func encodeRate(d quota.RateDemand) *pb.QuotaRate {
	return &pb.QuotaRate{PerSecond: d.PerSecond, Waiting: d.Waiting}
}

func decodeRate(r *pb.QuotaRate) quota.RateDemand {
	return quota.RateDemand{PerSecond: r.GetPerSecond(), Waiting: r.GetWaiting()}
}
