package main

import (
	"bytes"
	"cmp"
	"compress/flate"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
)

// docker plugin rm deletes the plugin's records, also under running containers. So while the plugin is stopped, the
// kernel has a copy of them, which a new installation takes over. A start that succeeds deletes it, so it is never older
// than the end of the last process. A reboot ends it with the containers.

// These are the records that the copy has, by the start of their keys: no keys or passwords, no history, and not the
// blocks of an address space, which other hosts may have taken over meanwhile. The first ones are this host's identity.
// Those of the boot include what other hosts have: without it, the way there would be cut until they have answered.
var (
	copied = []string{instanceKey, machineKey, "host/id", "ipam/duid", "ipam/ula", "swarm/self",
		record.NetworkPrefix, "antispoof/", "ipam/pool/", "ipam/addr/", "ipam/name/", "ipam/lease/", "ipam/release/", "ipam/back"}
	copiedOfBoot = []string{record.EndpointPrefix, "parts/", "services/"}
)

const (
	identities = 6 // of copied
	// mostCopied limits the number of records. Of a host with more, only the identity is copied.
	mostCopied = 20_000
	// copyTime limits how long the end of the process waits.
	copyTime = 3 * time.Second
)

// recordCopy is the form of the copy.
type recordCopy struct {
	Boot      string // an administrator may save the kernel's tables and load them after a reboot
	Weft, Run []store.Record
}

// errMany ends the collection of too many records.
var errMany = errors.New("too many records")

// collect returns the records of a store whose keys start with one of the prefixes, the oldest first.
func collect(ctx context.Context, db *store.Bolt, prefixes []string, most int) (list []store.Record, err error) {
	for _, prefix := range prefixes {
		err = errors.Join(err, db.Each(ctx, prefix, func(r store.Record) error {
			if list = append(list, r); len(list) > most {
				return errMany
			}
			return nil
		}))
	}
	slices.SortFunc(list, func(a, b store.Record) int { return cmp.Compare(a.Rev, b.Rev) })
	return list, err
}

// leaveCopy copies the records to the kernel at the end of the process, if there are networks.
func (p *parts) leaveCopy(instance string, log logrus.FieldLogger) error {
	ctx, cancel := context.WithTimeout(context.Background(), copyTime) // the process's own has ended
	defer cancel()
	list, err := collect(ctx, p.weft, []string{record.NetworkPrefix}, math.MaxInt)
	if err != nil || len(list) == 0 {
		return err
	}
	if slices.ContainsFunc(list, func(r store.Record) bool { return swarm.IsNetwork(strings.TrimPrefix(r.Key, record.NetworkPrefix)) }) {
		return nil // without the swarm's key, this host would not find the others; Docker's answer has it
	}
	boot, err := bootID()
	if err != nil {
		return err
	}
	all := recordCopy{Boot: boot}
	all.Weft, err = collect(ctx, p.weft, copied, mostCopied)
	if err == nil {
		all.Run, err = collect(ctx, p.run, copiedOfBoot, mostCopied)
	}
	if errors.Is(err, errMany) {
		log.Infof("more than %d records: if the plugin is installed again, run `weft network restore`", mostCopied)
		all.Run = nil
		all.Weft, err = collect(ctx, p.weft, copied[:identities], mostCopied)
	}
	if err != nil {
		return err
	}
	var b bytes.Buffer
	w, _ := flate.NewWriter(&b, flate.BestSpeed) // the level is valid
	if err := errors.Join(gob.NewEncoder(w).Encode(all), w.Close()); err != nil {
		return fmt.Errorf("encode the records: %w", err)
	}
	c, err := kernel.RecordCopy(instance)
	if err != nil {
		return err
	}
	return c.Write(b.Bytes())
}

// takeCopy writes the kernel's copy to a state that is empty.
func (p *parts) takeCopy(ctx context.Context, instance, boot string, log logrus.FieldLogger) error {
	if _, err := collect(ctx, p.weft, []string{record.NetworkPrefix, "ipam/pool/"}, 0); errors.Is(err, errMany) {
		return nil
	} else if err != nil {
		return err
	}
	c, err := kernel.RecordCopy(instance)
	if err != nil {
		return err
	}
	b, err := c.Read()
	var all recordCopy
	if err == nil && len(b) > 0 {
		err = gob.NewDecoder(flate.NewReader(bytes.NewReader(b))).Decode(&all)
	}
	if err != nil {
		log.WithError(err).Warn("the records that the previous plugin left in the kernel cannot be read; if Docker has networks of weft, run `weft network restore`")
		return nil
	}
	if all.Boot != boot || len(all.Weft) == 0 {
		return nil
	}
	fits, err := all.fits(ctx, instance, log)
	if err != nil {
		return err
	}
	if !fits { // the identity is this host's all the same
		log.Warn("the records in the kernel lack some of its bridges and containers: an earlier release ran since, or there were too many. Run `weft network restore`")
		all.Run = nil
		all.Weft = slices.DeleteFunc(all.Weft, func(r store.Record) bool {
			return !slices.ContainsFunc(copied[:identities], func(p string) bool { return strings.HasPrefix(r.Key, p) })
		})
	}
	// The endpoints first: with the networks, the state is not empty any more.
	if _, err := p.run.Write(ctx, store.Batch{Set: all.Run}); err != nil {
		return err
	}
	if _, err := p.weft.Write(ctx, store.Batch{Set: all.Weft}); err != nil {
		return err
	}
	log.Infof("the state was empty: took over %d records that the previous plugin left in the kernel", len(all.Weft)+len(all.Run))
	return nil
}

// fits reports whether the records have all containers that the kernel has, and the kernel all bridges that the records
// have. An earlier release may have changed both since, and knows nothing of the copy.
func (c recordCopy) fits(ctx context.Context, instance string, log logrus.FieldLogger) (bool, error) {
	k, err := kernel.New(kernel.Config{Instance: instance, Log: log})
	if err != nil {
		return false, err
	}
	defer k.Close()
	have, err := k.Owned(ctx)
	if err != nil {
		return false, err
	}
	links, bridges := map[string]bool{}, map[string]bool{}
	for _, r := range c.Run {
		links[record.HostEnd(r.Key[strings.LastIndexByte(r.Key, '/')+1:])] = true
	}
	for _, b := range have.Bridges {
		bridges[b.Name] = true
	}
	for _, r := range c.Weft {
		if !strings.HasPrefix(r.Key, record.NetworkPrefix) {
			continue
		}
		n, err := record.DecodeNetwork(r)
		if err != nil {
			return false, err
		}
		if n.Switched() && n.Options.Bridge == "" && !bridges[cmp.Or(n.Options.BridgeName, record.BridgeName(n.ID))] {
			return false, nil
		}
	}
	return !slices.ContainsFunc(have.Veths, func(v datapath.Veth) bool { return !links[v.Name] }), nil
}

// dropCopy deletes the copy: from now on, the records change.
func dropCopy(instance string, log logrus.FieldLogger) {
	c, err := kernel.RecordCopy(instance)
	if err == nil {
		err = c.Write(nil)
	}
	if err != nil {
		log.WithError(err).Warn("the copy of the records in the kernel is old and cannot be deleted; `nft delete table` does so")
	}
}
