// What lines of many programs have in common. The first that matches names the cause.
export const causes = [
  {
    cause: 'disk-full',
    matches: /no space left|disk (is )?full|enospc|quota exceeded/i,
    title: 'A disk is full',
    advice:
      'df -h shows which; du -xh / | sort -h | tail finds what; journalctl --vacuum-size=200M frees old logs',
  },
  {
    cause: 'disk-failing',
    matches: /i\/o error|medium error|read-only file system|smart.*(fail|error)|bad sector/i,
    title: 'A disk is failing',
    advice: 'back up first; then smartctl -a on the device, and replace it',
  },
  {
    cause: 'out-of-memory',
    matches: /out of memory|oom-kill|oom_reaper|cannot allocate memory|killed process/i,
    title: 'The kernel is killing processes for lack of memory',
    advice:
      'the killed process is named in the line; give it less to do, a limit, or the machine more memory',
  },
  {
    cause: 'ssh-guessing',
    matches: /failed password|invalid user|maximum authentication attempts|preauth/i,
    title: 'Somebody is guessing SSH passwords',
    advice: 'set PasswordAuthentication no in sshd_config, or run fail2ban',
  },
  {
    cause: 'certificate',
    matches: /certificate.*(expired|verify|unknown|invalid)|(ssl|tls).*(handshake|alert|fail)/i,
    title: 'A certificate is refused',
    advice: 'openssl s_client -connect HOST:443 shows its dates and who signed it',
  },
  {
    cause: 'name-resolution',
    matches:
      /(temporary failure in )?name resolution|could not resolve|nxdomain|dns.*(fail|timeout)|server misbehaving/i,
    title: 'DNS lookups are failing',
    advice: 'resolvectl status, and ask the server itself: dig @SERVER NAME',
  },
  {
    cause: 'dependency-down',
    matches:
      /connection (was )?refused|econnrefused|upstream.*(refused|unavailable|timed out)|no route to host|unreachable/i,
    title: 'A dependency is unreachable',
    advice: 'the line names the address; ss -ltnp on that machine shows whether anybody listens',
  },
  {
    cause: 'unit-failing',
    matches:
      /failed with result|main process exited|start request repeated too quickly|failed to start/i,
    title: 'A service keeps failing',
    advice: 'systemctl --failed lists them; journalctl -u UNIT -e says why',
  },
  {
    cause: 'crash',
    matches: /segfault|dumped core|general protection|traps:|panic/i,
    title: 'A program is crashing',
    advice: 'coredumpctl info shows where',
  },
  {
    cause: 'permission',
    matches:
      /permission denied|access denied|operation not permitted|apparmor="denied"|avc: +denied/i,
    title: 'Permission is denied',
    advice:
      'compare the owner of the file with the user of the program; look for AppArmor or SELinux denials',
  },
  {
    cause: 'timeout',
    matches: /timed? ?out|deadline exceeded/i,
    title: 'Requests are timing out',
    advice: 'find out which side is slow before raising a limit: load, disk, network, locks',
  },
]
