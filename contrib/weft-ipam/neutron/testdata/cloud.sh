#!/usr/bin/env bash
# Runs Debian's Neutron on 127.0.0.1:9696: cloud.sh TREE DIR [ADDRESS]. TREE is
# from hack/neutron.sh, and DIR gets all files. The caller provides network,
# mount and process namespaces, and ends the last.
#
# Without ADDRESS, Neutron has no Keystone and no switch, but binds ports to the
# host "h1". With it, Keystone is on 127.0.0.1:5000 (user, project and password
# "admin"), and OVN waits for hosts on ADDRESS:6642.
set -euo pipefail
tree=$1 dir=$2 address=${3:-}
mount -t overlay -o "lowerdir=$tree/usr:/usr" overlay /usr
export PATH=/usr/sbin:/usr/bin PYTHONPYCACHEPREFIX=$tree/pycache HOME=$dir
unset PYTHONDONTWRITEBYTECODE
cd "$dir"

if [ -z "$address" ]; then
	# SQLite allows one writer, and threads that wait for it would block Neutron.
	auth=noauth filters='' mechanism=openvswitch workers=0 threads=1 database=sqlite:///$dir/neutron.db
else
	auth=keystone filters='token context' mechanism=ovn workers=1 threads=100
	database="mysql+pymysql://root@/neutron?unix_socket=$dir/mysql.sock"

	mkdir mysql
	echo 'create database neutron character set utf8;' >mysql.sql
	mariadbd --no-defaults --user=root --datadir="$dir/mysql" --socket="$dir/mysql.sock" --init-file="$dir/mysql.sql" \
		--skip-networking --skip-grant-tables --innodb-flush-log-at-trx-commit=0 --innodb-log-file-size=16M &

	export OVS_RUNDIR=$dir OVN_RUNDIR=$dir
	for db in nb sb; do ovsdb-tool create $db.db /usr/share/ovn/ovn-$db.ovsschema; done
	ovsdb-server -vconsole:warn nb.db --remote=punix:nb.sock &
	ovsdb-server -vconsole:warn sb.db --remote=punix:sb.sock --remote="ptcp:6642:$address" &
	ovn-northd -vconsole:warn --ovnnb-db="unix:$dir/nb.sock" --ovnsb-db="unix:$dir/sb.sock" &

	cat >keystone.conf <<-END
		[database]
		connection = sqlite:///$dir/keystone.db
		[identity]
		password_hash_rounds = 4
		[fernet_tokens]
		key_repository = $dir/keys
		[fernet_receipts]
		key_repository = $dir/keys
	END
	manage() { keystone-manage --config-file keystone.conf "$@"; }
	manage db_sync
	manage fernet_setup --keystone-user root --keystone-group root
	manage bootstrap --bootstrap-password admin --bootstrap-region-id lab \
		--bootstrap-public-url http://127.0.0.1:5000/v3 --bootstrap-internal-url http://127.0.0.1:5000/v3
	python3 - <<-END
		import sqlite3
		with sqlite3.connect("keystone.db") as db:
		    db.execute("insert into service (id, type, enabled, extra) values ('n', 'network', 1, '{}')")
		    db.execute("""insert into endpoint (id, service_id, interface, region_id, url, enabled, extra)
		        values ('n', 'n', 'public', 'lab', 'http://127.0.0.1:9696', 1, '{}')""")
	END
	keystone-wsgi-public --host 127.0.0.1 --port 5000 -- --config-file keystone.conf &
fi

cat >paste.ini <<END
[composite:neutron]
use = egg:Paste#urlmap
/ = versions
/v2.0 = api
[pipeline:api]
pipeline = errors $filters extensions resources
[filter:errors]
paste.filter_factory = oslo_middleware:CatchErrors.factory
[filter:token]
paste.filter_factory = keystonemiddleware.auth_token:filter_factory
[filter:context]
paste.filter_factory = neutron.auth:NeutronKeystoneContext.factory
[filter:extensions]
paste.filter_factory = neutron.api.extensions:plugin_aware_extension_middleware_factory
[app:versions]
paste.app_factory = neutron.pecan_wsgi.app:versions_factory
[app:resources]
paste.app_factory = neutron.api.v2.router:APIRouter.factory
END
cat >neutron.conf <<END
[DEFAULT]
bind_host = 127.0.0.1
auth_strategy = $auth
api_paste_config = $dir/paste.ini
state_path = $dir
core_plugin = ml2
service_plugins = ${address:+ovn-router}
transport_url = fake://
api_workers = $workers
wsgi_default_pool_size = $threads
wsgi_keep_alive = false
rpc_workers = 0
rpc_state_report_workers = 0
dhcp_agent_notification = false
notify_nova_on_port_status_changes = false
notify_nova_on_port_data_changes = false
# Few, so that lists have several pages.
pagination_max_limit = 3
use_stderr = true
[database]
connection = $database
sqlite_synchronous = false
[oslo_concurrency]
lock_path = $dir
[quotas]
quota_driver = neutron.db.quota.driver_null.DbQuotaDriverNull
[keystone_authtoken]
auth_type = password
auth_url = http://127.0.0.1:5000/v3
username = admin
password = admin
project_name = admin
user_domain_id = default
project_domain_id = default
[ml2]
type_drivers = geneve
tenant_network_types = geneve
mechanism_drivers = $mechanism
extension_drivers = port_security
[ml2_type_geneve]
vni_ranges = 1:100
max_header_size = 38
[ovn]
ovn_nb_connection = unix:$dir/nb.sock
ovn_sb_connection = unix:$dir/sb.sock
END

# The tables come from Neutron's models, which is faster than its migrations.
python3 - <<END
import datetime, json, sqlalchemy, uuid
from neutron.db.migration.models import head
db, schema = sqlalchemy.create_engine("$database"), head.get_metadata()
if db.name == "sqlite":
    sqlalchemy.event.listen(db, "connect", lambda c, _: c.execute("pragma synchronous = off"))
schema.create_all(db)
if db.name == "sqlite":
    now = datetime.datetime.utcnow()
    db.execute(schema.tables["agents"].insert().values(
        id=str(uuid.uuid4()), host="h1", agent_type="Open vSwitch agent", binary="none", topic="none", admin_state_up=True,
        created_at=now, started_at=now, heartbeat_timestamp=now + datetime.timedelta(days=1),
        configurations=json.dumps({"tunnel_types": ["geneve"], "bridge_mappings": {}})))
END
exec "$tree/neutron-server" --config-file neutron.conf
