//! Requests in RocketMQ's classic protocol, which its source calls *remoting*.

use std::io;

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, ToSocketAddrs};

const UPDATE_BROKER_CONFIG: u32 = 25;

/// Changes a setting of a running broker, as `mqadmin updateBrokerConfig` does.
pub async fn set_broker_option(broker: impl ToSocketAddrs, name: &str, value: &str) -> io::Result<()> {
    let header = json!({ "code": UPDATE_BROKER_CONFIG, "language": "OTHER", "opaque": 1 });
    request(broker, &header, format!("{name}={value}").as_bytes()).await
}

/// Sends one request on a new connection. Fails unless the broker reports success.
pub async fn request(broker: impl ToSocketAddrs, header: &Value, body: &[u8]) -> io::Result<()> {
    let header = header.to_string();
    let length = |bytes: usize| u32::try_from(bytes).map_err(io::Error::other);

    // A frame begins with its own length and that of its header.
    let mut stream = TcpStream::connect(broker).await?;
    stream.write_u32(length(4 + header.len() + body.len())?).await?;
    stream.write_u32(length(header.len())?).await?;
    stream.write_all(header.as_bytes()).await?;
    stream.write_all(body).await?;

    let _frame_length = stream.read_u32().await?;
    let mut answer = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut answer).await?;
    let answer: Value = serde_json::from_slice(&answer)?;
    if answer["code"] != 0 {
        return Err(io::Error::other(format!("the broker rejected the request: {answer}")));
    }
    Ok(())
}
