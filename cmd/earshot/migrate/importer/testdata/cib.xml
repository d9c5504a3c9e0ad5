<cib><configuration>
  <nodes><node id="1" uname="n1"/></nodes>
  <resources>
    <clone id="vip-clone">
      <primitive class="ocf" id="vip" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="a">
          <nvpair id="b" name="ip" value="192.168.56.20"/>
          <nvpair id="c" name="cidr_netmask" value="24"/>
          <nvpair id="d" name="clusterip_hash" value="sourceip"/>
        </instance_attributes>
      </primitive>
    </clone>
    <group id="g">
      <primitive class="ocf" id="mail-ip" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="e"><nvpair id="f" name="ip" value="192.168.56.25&#10;evil: true"/></instance_attributes>
      </primitive>
      <primitive class="systemd" id="postfix" type="postfix"/>
    </group>
  </resources>
</configuration></cib>
