package matrix

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// Rules name groups, and no container is in a group because of its name. This file finds the words of a policy that
// were meant as containers or Compose services. It only serves to refuse a policy, or to warn of it.

// Mistaken describes the groups of a policy that no container has, and that are names of containers or their services.
type Mistaken struct {
	Words []string
	// Instead has the groups of those containers, which the rules could name.
	Instead []string
	// Ungrouped is set if one of those containers has no group.
	Ungrouped bool
	// Cuts is set if the policy would close a path that is open now, and that its rules were meant to allow.
	Cuts bool
}

// Service is a service of a Compose project.
type Service struct{ Project, Name string }

// misnamed is a party as a policy sees it, and as the policy's author has meant it.
type misnamed struct{ actual, meant policy.Party }

// MistakenNames checks a policy that is to replace the network's own. services has the Compose service of local
// containers, by endpoint ID.
func (n Network) MistakenNames(next policy.Policy, services map[string]Service) (m Mistaken) {
	present, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
	n.Policy = next.String()
	empty, _ := n.Empty()
	var parties []misnamed
	for _, member := range n.Members {
		if member.IsHost {
			continue
		}
		words := slices.DeleteFunc(slices.Clone(empty), func(word string) bool { return !member.IsCalled(word, services[member.Endpoint]) })
		groups, former := policy.SplitFormer(member.Groups)
		if len(former) > 0 { // The rules are right, and the container has lost its option.
			words = nil
		}
		if len(words) > 0 {
			m.Words = append(m.Words, words...)
			m.Instead = append(m.Instead, groups...)
			m.Ungrouped = m.Ungrouped || len(groups) == 0
		}
		parties = append(parties, misnamed{
			actual: policy.Party{Member: true, Groups: member.Groups},
			meant:  policy.Party{Member: true, Groups: slices.Concat(member.Groups, words)},
		})
	}
	if len(m.Words) == 0 {
		return m
	}
	m.Words = slices.Compact(slices.Sorted(slices.Values(m.Words)))
	m.Instead = slices.Compact(slices.Sorted(slices.Values(m.Instead)))
	for _, other := range n.parties(next) {
		if !other.Member {
			parties = append(parties, misnamed{other.Party, other.Party})
		}
	}
	m.Cuts = cutsMeantPath(present, next, parties)
	return m
}

// MissedDeny returns a deny rule that has the container's name or service as a group, which the container is not in.
func (m Member) MissedDeny(p policy.Policy, service Service) (rule policy.Rule, group string, found bool) {
	own := p.GroupsForDeny(m.Groups)
	for _, rule := range p.Deny {
		for _, group := range (policy.Policy{Deny: []policy.Rule{rule}}).Groups() {
			if !slices.Contains(own, group) && m.IsCalled(group, service) {
				return rule, group, true
			}
		}
	}
	return policy.Rule{}, "", false
}

// replicaNumber matches the end of a name that Compose has given to a container.
var replicaNumber = lazyregexp.New(`-\d+$`)

// IsCalled reports whether a word is a container's name or service, with or without the name of its own project. Only
// the name tells the service of a container on another host.
func (m Member) IsCalled(word string, service Service) bool {
	spell := func(name string) string {
		return strings.NewReplacer("_", "-", ".", "-").Replace(strings.ToLower(name))
	}
	word = spell(word)
	if word == spell(service.Name) || word == spell(service.Project+"-"+service.Name) {
		return true
	}
	return slices.ContainsFunc(m.Names, func(name string) bool {
		name = spell(name)
		stem := replicaNumber().ReplaceAllString(name, "")
		mayBeService := service.Name == "" && stem != name && strings.HasSuffix(stem, "-"+word)
		return word == name || word == stem || mayBeService
	})
}

// cutsMeantPath reports whether next refuses a connection that present allows, and that next was meant to allow.
func cutsMeantPath(present, next policy.Policy, parties []misnamed) bool {
	ports := samplePorts(next.Allow)
	for _, from := range parties {
		for _, to := range parties {
			if !from.differs() && !to.differs() {
				continue
			}
			isCut := func(x policy.Ports) bool {
				return next.Decide(from.meant, to.meant, x.Proto, x.First).Allowed &&
					!next.Decide(from.actual, to.actual, x.Proto, x.First).Allowed &&
					present.Decide(from.actual, to.actual, x.Proto, x.First).Allowed
			}
			if slices.ContainsFunc(ports, isCut) {
				return true
			}
		}
	}
	return false
}

func (x misnamed) differs() bool { return len(x.meant.Groups) > len(x.actual.Groups) }

// samplePorts returns the ports of the rules, and a protocol that only a rule without ports covers.
func samplePorts(rules []policy.Rule) []policy.Ports {
	list := []policy.Ports{{Proto: otherProto}}
	for _, r := range rules {
		list = append(list, r.Ports...)
	}
	return list
}
