"""Debian 13's servers take what the cluster sends: OpenSMTPD, Alertmanager, ntfy and rsyslog. nginx is S3's proxy."""

import email.policy
import json
import os
import random
import signal
import socket
import urllib.request
from typing import Any
from unittest import mock

import boto3
import botocore.config
import botocore.exceptions
from guest.container import Container
from kit import until

from .case import HostsCase, run

PACKAGES = "rsyslog rsyslog-gnutls prometheus-alertmanager opensmtpd ntfy nginx openssl ca-certificates"
NAME = "servers.test"
PATIENCE = 180  # seconds
SMTPD = """
pki own cert "/etc/own.pem"
pki own key "/etc/own.key"
table logins {{ "ann" = "{password}" }}
listen on 0.0.0.0 port 25 tls-require pki own
listen on 0.0.0.0 port 465 smtps pki own auth <logins>
listen on 0.0.0.0 port 587 tls-require pki own auth <logins>
action "keep" maildir
match from any for domain "servers.test" action "keep"
"""

# The fields are those that rsyslog's own parser has found.
RSYSLOG = """
global(DefaultNetstreamDriverCAFile="/etc/own.pem" DefaultNetstreamDriverCertFile="/etc/own.pem"
       DefaultNetstreamDriverKeyFile="/etc/own.key")
module(load="imudp")
module(load="imtcp")
template(name="fields" type="string"
         string="%inputname% %protocol-version% %syslogfacility% %hostname% %app-name% %msgid% %msg%\\n")
ruleset(name="keep") { action(type="omfile" file="/var/log/audit" template="fields") }
input(type="imudp" port="514" name="udp" ruleset="keep")
input(type="imtcp" port="514" name="tcp" ruleset="keep")
input(type="imtcp" port="6514" name="tls" ruleset="keep"
      StreamDriver.Name="gtls" StreamDriver.Mode="1" StreamDriver.AuthMode="anon")
"""
NGINX = """
events {{}}
http {{
    server {{
        listen 80;
        listen 443 ssl;
        ssl_certificate /etc/own.pem;
        ssl_certificate_key /etc/own.key;
        client_max_body_size 0;
        location / {{
            proxy_pass https://{gateway}:10808;
            proxy_set_header Host $http_host;
            proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
            proxy_set_header X-Forwarded-Proto $scheme;
        }}
    }}
}}
"""


class RealReceivers(HostsCase):
    """The monitor runs on host 1. The servers have the address of host 2, and their usual ports."""

    def setUp(self) -> None:
        self.boot("--hosts", "3", "--bare")
        self.certificate, key = self.data / "own.pem", self.data / "own.key"
        names = f"subjectAltName=DNS:{NAME},IP:{self.address(2)}"
        request = ["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", f"/CN={NAME}", "-addext", names]
        run(*request, "-keyout", key, "-out", self.certificate)
        self.on(1, f"echo {self.address(2)} {NAME} other.test >>/etc/hosts")
        with mock.patch.dict(os.environ, SSL_CERT_FILE=str(self.certificate)):
            self.hosts("up", "--mons", "1")
        self.healthy(but=["MON_TOO_FEW"])
        host = [self.data / "hosts/host2/enter"]
        self.servers = Container("receivers", PACKAGES.split(), self.data / "servers", {}, host)
        self.addCleanup(self.servers.close)
        self.servers.run("umask 077; cat >/etc/own.key", given=key.read_text())
        self.servers.run("cat >/etc/own.pem", given=self.certificate.read_text())

    def serve(self, command: str, port: int, configuration: str) -> None:
        """The command finds its configuration in /etc/PORT.conf."""

        def listens() -> bool:
            self.assertIsNone(server.poll(), self.servers.logs())
            with socket.socket() as probe:
                return probe.connect_ex((self.address(2), port)) == 0

        self.servers.run(f"cat >/etc/{port}.conf", given=configuration)
        server = self.servers.start(command)
        until(command, listens, PATIENCE, explain=self.servers.logs)

    def get(self, port: int, path: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.address(2)}:{port}/{path}", timeout=60) as answer:
            return answer.read().decode()

    def subjects(self, user: str) -> list[str]:
        files = sorted(self.servers.root.glob(f"home/{user}/Maildir/new/*"), key=os.path.getmtime)
        return [email.message_from_bytes(file.read_bytes(), policy=email.policy.default)["Subject"] for file in files]

    def alerts(self) -> dict[str, Any]:
        return {alert["labels"]["cause"]: alert for alert in json.loads(self.get(9093, "api/v2/alerts"))}

    def pushes(self) -> list[Any]:
        return [json.loads(line) for line in self.get(2586, "storage/json?poll=1").splitlines()]

    def test_a_dead_osd_and_its_return_reach_mail_alertmanager_and_ntfy(self) -> None:
        mails = {"plain": NAME, "submission": f"{NAME} --smtp-user ann", "implicit": f"{NAME}:465 --smtp-user ann"}
        self.servers.run(f"for user in {' '.join(mails)}; do useradd --create-home $user; done")
        smtpd = SMTPD.format(password=self.servers.run("smtpctl encrypt hush").strip())
        self.serve("smtpd -d -f /etc/25.conf", 25, smtpd)
        alertmanager = "prometheus-alertmanager --config.file=/etc/9093.conf --cluster.listen-address="
        self.serve(alertmanager, 9093, "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n")
        self.serve("ntfy serve --config /etc/2586.conf", 2586, 'listen-http: ":2586"\n')

        self.on(1, "echo hush >password; echo wrong >wrong")
        for name, server in mails.items():
            secret = "--secret-file password" if "ann" in server else ""
            self.on(1, f"storage notify add {name} --mail {name}@{NAME} --smtp {server} {secret} --label Zürich")
        self.on(1, f"storage notify add alerts --webhook http://{NAME}:9093 --format alertmanager --label Zürich")
        self.on(1, f"storage notify add phone --webhook http://{NAME}:2586/storage --format ntfy --label Zürich")
        for name in *mails, "alerts", "phone":
            self.on(1, f"storage notify test {name}")
        for options, why in {
            f"--mail plain@{NAME} --smtp {NAME} --smtp-user ann --secret-file wrong": "Authentication failed",
            f"--mail plain@{NAME} --smtp {NAME} --tls none": "STARTTLS",
            f"--mail plain@{NAME} --smtp other.test": "certificate",
            f"--mail gone@{NAME} --smtp {NAME}": f"answers 550: gone@{NAME}",
        }.items():
            self.on(1, f"storage notify add faulty {options}")
            self.refused(1, "storage notify test faulty", why)
            self.on(1, "storage notify rm faulty")

        def have_all(count: int) -> bool:
            texts = [*map(self.subjects, mails), [push["message"] for push in self.pushes()]]
            return all(sum("osd.2" in text and "Zürich" in text for text in some) == count for some in texts)

        def tell() -> str:
            return f"{[*map(self.subjects, mails)]}\n{self.pushes()}\n{self.alerts()}\n{self.servers.logs()}"

        os.kill(next(one["pid"] for one in self.ask(3, "daemons") if one["name"] == "osd.2"), signal.SIGKILL)
        until("the news of the dead OSD", lambda: have_all(1) and "osd.2" in self.alerts(), PATIENCE, explain=tell)
        labels = {"alertname": "StorageCause", "cluster": "Zürich", "cause": "osd.2", "severity": "warning"}
        self.assertEqual(labels, self.alerts()["osd.2"]["labels"])
        self.on(3, "storage node start")
        until("the news of its return", lambda: have_all(2) and "osd.2" not in self.alerts(), PATIENCE, explain=tell)
        tags = [push["tags"] for push in self.pushes() if "osd.2" in push["message"]]
        self.assertEqual([["warning"], ["white_check_mark"]], tags)

    def test_rsyslog_parses_the_audit_log(self) -> None:
        log = self.servers.root / "var/log/audit"

        def heads_of(volume: str) -> list[list[str]]:
            lines = [line.split(" ", 6) for line in log.read_text().split("\n")[:-1]] if log.exists() else []
            return [line[:6] for line in lines if json.loads(line[6])["subject"] == volume]

        def expect(volume: str, scheme: str) -> None:
            heads = until(f"the entry of {volume}", lambda: heads_of(volume), PATIENCE, explain=self.servers.logs)
            self.assertEqual([[scheme, "1", "13", "host1", "storage", "audit"]], heads)

        self.on(1, f"storage config set mon audit_syslog_address tls://{NAME}:6514")
        self.on(1, "storage volume create early --size 1MiB")
        self.serve("rsyslogd -n -f /etc/6514.conf", 6514, RSYSLOG)
        expect("early", "tls")
        for scheme, port in ("udp", 514), ("tcp", 514), ("tls", 6514):
            self.on(1, f"storage config set mon audit_syslog_address {scheme}://{NAME}:{port}")
            self.on(1, f"storage volume create by-{scheme} --size 1MiB")
            expect(f"by-{scheme}", scheme)

        # A server that has taken an entry must not get it again, also when it has ended the connection in its own way.
        self.on(1, "storage volume create last --size 1MiB")
        expect("last", "tls")
        for scheme in "udp", "tcp", "tls":
            expect(f"by-{scheme}", scheme)

    def test_policies_see_the_client_behind_nginx(self) -> None:
        self.serve("nginx -c /etc/443.conf -g 'daemon off;'", 443, NGINX.format(gateway=self.address(1)))
        keys = self.ask(1, "s3 user create ann")
        secure, plain = (
            boto3.client(
                "s3",
                "us-east-1",
                endpoint_url=f"{scheme}://{self.address(2)}",
                verify=str(self.certificate),
                aws_access_key_id=keys["access_key"],
                aws_secret_access_key=keys["secret_key"],
                config=botocore.config.Config(proxies={}),
            )
            for scheme in ("https", "http")
        )
        key, content = "a folder//ü+%41?.bin", random.randbytes(3 << 20)
        secure.create_bucket(Bucket="behind")
        secure.put_object(Bucket="behind", Key=key, Body=content)

        def may_read(client: Any) -> bool:
            try:
                found = client.get_object(Bucket="behind", Key=key)["Body"].read()
            except botocore.exceptions.ClientError as error:
                self.assertEqual("AccessDenied", error.response["Error"]["Code"])
                return False
            self.assertTrue(found == content, "the object has changed")
            return True

        self.assertEqual([True, True], [may_read(secure), may_read(plain)])
        this_machine = (self.data / "hosts/network").read_text().strip() + "1"
        deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:GetObject", "Resource": "arn:aws:s3:::behind/*"}
        conditions = {"NotIpAddress": {"aws:SourceIp": this_machine}}, {"Bool": {"aws:SecureTransport": "false"}}
        policy = {"Version": "2012-10-17", "Statement": [deny | {"Condition": one} for one in conditions]}
        secure.put_bucket_policy(Bucket="behind", Policy=json.dumps(policy))
        until("the refusal of the proxy's address", lambda: not may_read(secure))
        self.on(1, f"storage config set s3 s3_trusted_proxies {self.address(2)}")
        until("the client's address to count", lambda: may_read(secure))
        self.assertFalse(may_read(plain))
