//! A raw AMQP producer that sets no message id, which consign's own client requires.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const METHOD: u8 = 1;
const HEADER: u8 = 2;
const BODY: u8 = 3;

/// Publishes a body with only a content type, and waits until the broker has queued it.
pub async fn publish(url: &str, queue: &str, content_type: &str, body: &[u8]) {
    let (_, address) = url.split_once('@').expect("a user in the url");
    let (address, _) = address.split_once('/').expect("a virtual host in the url");
    let mut broker = TcpStream::connect(address).await.unwrap();
    broker.write_all(b"AMQP\x00\x00\x09\x01").await.unwrap();
    read(&mut broker).await;
    let login =
        [&[0; 4][..], &short("PLAIN"), &12_u32.to_be_bytes(), b"\0guest\0guest", &short("en_US")].concat();
    send(&mut broker, METHOD, 0, &method(10, 11, &login)).await;
    read(&mut broker).await;
    // 2047 channels, frames of 128 KiB, no heartbeats.
    send(&mut broker, METHOD, 0, &method(10, 31, &[7, 255, 0, 2, 0, 0, 0, 0])).await;
    send(&mut broker, METHOD, 0, &method(10, 40, &[short("/"), vec![0, 0]].concat())).await;
    read(&mut broker).await;
    send(&mut broker, METHOD, 1, &method(20, 10, &[0])).await;
    read(&mut broker).await;

    let to_queue = [vec![0, 0, 0], short(queue), vec![0]].concat();
    send(&mut broker, METHOD, 1, &method(60, 40, &to_queue)).await;
    let length = (body.len() as u64).to_be_bytes();
    let header = [&[0, 60, 0, 0][..], &length, &[0x80, 0], &short(content_type)].concat();
    send(&mut broker, HEADER, 1, &header).await;
    if !body.is_empty() {
        send(&mut broker, BODY, 1, body).await;
    }
    // The broker replies to this channel close after it has queued the message.
    send(&mut broker, METHOD, 1, &method(20, 40, &[0, 200, 0, 0, 0, 0, 0])).await;
    read(&mut broker).await;
}

fn short(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len()).unwrap()][..], text.as_bytes()].concat()
}

fn method(class: u16, method: u16, arguments: &[u8]) -> Vec<u8> {
    [&class.to_be_bytes()[..], &method.to_be_bytes(), arguments].concat()
}

async fn send(broker: &mut TcpStream, kind: u8, channel: u16, payload: &[u8]) {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    let frame = [&[kind][..], &channel.to_be_bytes(), &length, payload, &[0xce]].concat();
    broker.write_all(&frame).await.unwrap();
}

async fn read(broker: &mut TcpStream) {
    let mut head = [0; 7];
    broker.read_exact(&mut head).await.unwrap();
    let length = u32::from_be_bytes(head[3..].try_into().unwrap());
    let mut rest = vec![0; usize::try_from(length).unwrap() + 1];
    broker.read_exact(&mut rest).await.unwrap();
}
