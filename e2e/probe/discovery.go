//go:build e2e

package main

import (
	"encoding/hex"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/net/ipv4"
)

// joinGroup listens at an address, which may be a multicast group, on an interface.
func joinGroup(link, at string) (*net.UDPConn, *net.UDPAddr, error) {
	to, err := net.ResolveUDPAddr("udp4", at)
	if err != nil {
		return nil, nil, err
	}
	if !to.IP.IsMulticast() {
		c, err := net.ListenUDP("udp4", to)
		return c, to, err
	}
	card, err := net.InterfaceByName(link)
	if err != nil {
		return nil, nil, err
	}
	c, err := net.ListenMulticastUDP("udp4", card, to)
	return c, to, err
}

// mdns queries the records of a name, once a second. It prints the first response that contains a text: a line with the
// milliseconds since the last query and the packet's TTL, and the records.
func mdns(args []string, out io.Writer) error {
	fs := flag.NewFlagSet("mdns", flag.ContinueOnError)
	legacy := fs.Bool("legacy", false, "ask from another port than 5353")
	unicast := fs.Bool("qu", false, "ask for a unicast answer")
	server := fs.String("server", "", "with -legacy: ask this address instead of the group")
	wait := fs.Duration("wait", 20*time.Second, "give up after")
	if err := fs.Parse(args); err != nil || fs.NArg() != 4 {
		return errors.New("usage: probe mdns [-legacy] [-qu] [-server ADDR] [-wait D] LINK NAME TYPE TEXT")
	}
	c, to, err := joinGroup(fs.Arg(0), "224.0.0.251:5353")
	if err != nil {
		return err
	}
	q := &dns.Msg{Question: []dns.Question{{Name: fs.Arg(1), Qtype: dns.StringToType[fs.Arg(2)], Qclass: dns.ClassINET}}}
	if *unicast {
		q.Question[0].Qclass |= 1 << 15
	}
	if *legacy {
		_ = c.Close()
		if c, err = net.ListenUDP("udp4", nil); err != nil {
			return err
		}
		q.Id = 4711
		if *server != "" {
			to.IP = net.ParseIP(*server)
		}
	}
	p := ipv4.NewPacketConn(c)
	card, _ := net.InterfaceByName(fs.Arg(0)) // joinGroup has already found the interface.
	query, err := q.Pack()
	if err := errors.Join(err, p.SetMulticastInterface(card), p.SetMulticastTTL(255), p.SetControlMessage(ipv4.FlagTTL, true)); err != nil {
		return err
	}
	buf := make([]byte, 9000)
	for stop := time.Now().Add(*wait); time.Now().Before(stop); {
		asked := time.Now()
		if _, err := c.WriteToUDP(query, to); err != nil {
			return err
		}
		_ = c.SetReadDeadline(asked.Add(time.Second))
		for {
			n, control, _, err := p.ReadFrom(buf)
			if err != nil {
				break
			}
			var m dns.Msg
			if m.Unpack(buf[:n]) != nil || !m.Response || *legacy && (m.Id != q.Id || len(m.Question) != 1) {
				continue
			}
			text := fmt.Sprintf("%.2f ms, TTL %d\n", time.Since(asked).Seconds()*1000, control.TTL)
			for _, rr := range slices.Concat(m.Answer, m.Extra) {
				text += rr.Header().Name + " " + strings.TrimPrefix(rr.String(), rr.Header().String()) + "\n"
			}
			text = strings.ReplaceAll(text, `\`, "")
			if strings.Contains(text, fs.Arg(3)) {
				_, err = io.WriteString(out, text)
				return err
			}
		}
	}
	_, err = io.WriteString(out, "no answer\n")
	return err
}

// upnp is a root device that announces itself once, unless it is quiet, and answers searches.
func upnp(args []string) error {
	if len(args) < 3 {
		return errors.New("usage: probe upnp LINK UUID LOCATION [quiet]")
	}
	c, group, err := joinGroup(args[0], "239.255.255.250:1900")
	if err != nil {
		return err
	}
	rest := fmt.Sprintf("USN: uuid:%s::upnp:rootdevice\r\nLOCATION: %s\r\nCACHE-CONTROL: max-age=1800\r\n\r\n", args[1], args[2])
	if len(args) == 3 {
		notify := "NOTIFY * HTTP/1.1\r\nHOST: 239.255.255.250:1900\r\nNT: upnp:rootdevice\r\nNTS: ssdp:alive\r\n" + rest
		if _, err := c.WriteToUDP([]byte(notify), group); err != nil {
			return err
		}
	}
	for buf := make([]byte, 2048); ; {
		n, from, err := c.ReadFromUDP(buf)
		if err != nil {
			return err
		}
		for _, target := range []string{"upnp:rootdevice", "uuid:" + args[1]} {
			if s := string(buf[:n]); strings.HasPrefix(s, "M-SEARCH") && strings.Contains(s, "ST: "+target+"\r") {
				// If the write fails, the test notices the missing response.
				_, _ = c.WriteToUDP([]byte("HTTP/1.1 200 OK\r\nEXT:\r\nST: "+target+"\r\n"+rest), from)
			}
		}
	}
}

// emit sends datagrams. Each argument is ADDR:PORT=HEX.
func emit(args []string) error {
	c, err := net.ListenUDP("udp4", nil)
	if err != nil {
		return err
	}
	for _, arg := range args {
		at, text, _ := strings.Cut(arg, "=")
		to, err := net.ResolveUDPAddr("udp4", at)
		if err != nil {
			return err
		}
		data, err := hex.DecodeString(text)
		if err != nil {
			return err
		}
		if _, err := c.WriteToUDP(data, to); err != nil {
			return err
		}
	}
	return nil
}

// overhear prints "ready", and then a line for each datagram to one of the addresses: sender, destination and data.
func overhear(args []string, out io.Writer) error {
	if len(args) < 2 {
		return errors.New("usage: probe overhear LINK ADDR:PORT [ADDR:PORT]")
	}
	failed := make(chan error)
	for _, at := range args[1:] {
		c, to, err := joinGroup(args[0], at)
		if err != nil {
			return err
		}
		p := ipv4.NewPacketConn(c)
		if err := p.SetControlMessage(ipv4.FlagDst, true); err != nil {
			return err
		}
		go func() {
			for buf := make([]byte, 9000); ; {
				n, control, from, err := p.ReadFrom(buf)
				if err != nil {
					failed <- err
					return
				}
				if control != nil {
					_, _ = fmt.Fprintf(out, "%s > %s:%d %q\n", from.(*net.UDPAddr).IP, control.Dst, to.Port, buf[:n])
				}
			}
		}()
	}
	_, _ = fmt.Fprintln(out, "ready")
	return <-failed
}
