<?xml version="1.0" encoding="UTF-8"?>
<entity-mappings xmlns="http://xmlns.jcp.org/xml/ns/persistence/orm" version="2.2">
  <entity class="shop.Award" access="FIELD">
    <attributes>
      <id name="id"/>
    </attributes>
  </entity>
  <entity class="shop.checks.Parcel" access="FIELD">
    <post-update method-name="updated"/>
    <attributes>
      <id name="id"/>
      <basic name="scans"/>
    </attributes>
  </entity>
</entity-mappings>
