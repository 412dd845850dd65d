// The Node.js load generator. measure.py describes its input and output.

import { createInterface } from "node:readline";
import { credentials, Metadata } from "@grpc/grpc-js";
import { connect } from "trandb";
import { KvServiceClient } from "trandb/v1/kv";

const WORKERS = 64;
const addresses = process.argv.slice(2);
const value = Buffer.alloc(100);
const key = (n) => Buffer.from(`bench/${n % 1000}`);

const db = await connect(addresses);
const options = { "grpc.enable_http_proxy": 0, "grpc.enable_retries": 0, "grpc.enable_channelz": 0 };
const stubs = addresses.map((address) => new KvServiceClient(address, credentials.createInsecure(), options));

function bare(n, method, request) {
  return new Promise((resolve, reject) => {
    const done = (error, response) => (error ? reject(error) : resolve(response));
    stubs[n % stubs.length][method](request, new Metadata(), { deadline: Date.now() + 10_000 }, done);
  });
}

const calls = {
  "sdk-get": (n) => db.get(key(n)),
  "sdk-put": (n) => db.put(key(n), value),
  "stub-get": (n) => bare(n, "get", { keyspace: "", key: key(n), forUpdate: false }),
  "stub-put": (n) => bare(n, "put", { keyspace: "", key: key(n), value }),
};

for await (const line of createInterface({ input: process.stdin })) {
  const [kind, ms] = line.split(" ");
  const began = Date.now();
  let count = 0;
  const work = async () => {
    while (Date.now() - began < Number(ms)) await calls[kind](count++);
  };
  await Promise.all(Array.from({ length: WORKERS }, work));
  console.log(String((count * 1000) / (Date.now() - began)));
}
db.close();
