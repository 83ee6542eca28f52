package optionspec

import "strings"

// DefaultDiscoveryTypes lists the service types relayed by default: media, printers and home automation. Remote logins and
// routers' port forwarding are left out. A type added here would cross on existing networks too, so the driver stores
// further defaults in the records of new networks.
var DefaultDiscoveryTypes = strings.Fields(`
	_http._tcp _https._tcp
	_airplay._tcp _raop._tcp _companion-link._tcp _mediaremotetv._tcp _googlecast._tcp _androidtvremote2._tcp
	_spotify-connect._tcp _sonos._tcp _daap._tcp _plexmediasvr._tcp _xbmc-jsonrpc-h._tcp
	_ipp._tcp _ipps._tcp _printer._tcp _pdl-datastream._tcp _scanner._tcp _uscan._tcp _uscans._tcp _octoprint._tcp
	_home-assistant._tcp _hap._tcp _hap._udp _esphomelib._tcp _hue._tcp _shelly._tcp _wled._tcp _elg._tcp
	_nanoleafapi._tcp _miio._udp _mqtt._tcp

	basic mediaserver mediarenderer contentdirectory connectionmanager avtransport renderingcontrol
	x_ms_mediareceiverregistrar dial zoneplayer ecp printer scanner
`)
